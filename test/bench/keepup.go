//go:build e2e

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"time"
)

// auditBudgetShare is the part of the elapsed time in which the default background audit of a single stream compares rows.
const auditBudgetShare = 1.0 / 20

// measureKeepUp compares the rate of a stream that background audits can verify in their budget with the baseline's.
func measureKeepUp(ctx context.Context, b *bench) error {
	programs, err := b.programs(ctx)
	if err != nil {
		return err
	}
	backlog := b.records / 3 // one or two audits of the baseline
	var spent [2]costs
	for run := range 2 * b.runs {
		program := programs[run%2]
		c, err := b.withProgram(program).auditBacklog(ctx, backlog)
		if err != nil {
			return fmt.Errorf("%s: %w", program, err)
		}
		spent[run%2] = append(spent[run%2], c)
	}
	var rates [2][]float64
	for i, name := range []string{"twgd", "the baseline"} {
		rates[i] = each(func(run int) float64 { return auditBudgetShare * spent[i][run].perSecond(backlog) }, b.runs)
		b.report.add(name+": background audit", "records/CPU-s", spent[i].perCPUSecond(backlog))
		b.report.add(name+": stream that the default budget verifies", "records/s", rates[i])
	}
	b.report.add("records/s that the default budget verifies / the baseline's", "ratio", ratios(rates[0], rates[1]), aim{AtLeast: 3})
	return b.auditBusyInterval(ctx)
}

// auditBusyInterval reports how much of a busy stream one audit verifies, with the time share that `twgd init` sets.
// The interval between audits is shortened to the time in which b.records arrive.
func (b *bench) auditBusyInterval(ctx context.Context) error {
	const rate = 50_000 // records a second
	timeShare, err := b.timeShareOfInit(ctx)
	if err != nil {
		return err
	}
	every := time.Duration(max(b.records/rate, 1)) * time.Second
	return b.withUnverified(ctx, b.records, func(dir, stream string) error {
		c, share, err := b.auditInNode(ctx, dir, stream, every, timeShare)
		if err != nil {
			return err
		}
		verified := share*(1+1.0/historyShare) - 1.0/historyShare // without the history, which was verified before
		b.report.add("share of 50,000 records/s that audits verify with init's configuration", "ratio", []float64{verified}, aim{AtLeast: 1})
		b.report.add("that audit's CPU time / its interval", "cores", []float64{c.cpu.Seconds() / every.Seconds()})
		return nil
	})
}

// timeShareOfInit returns the value of audit.time_share in a configuration that `twgd init` writes, or 0.
func (b *bench) timeShareOfInit(ctx context.Context) (share float64, err error) {
	err = b.inScratch(func(dir string) error {
		if err := os.WriteFile(filepath.Join(dir, "in.csv"), []byte("id,qty\n1,2\n"), 0o644); err != nil {
			return err
		}
		init := exec.CommandContext(ctx, b.twgd, "init", "--from", filepath.Join(dir, "in.csv"), "--to", filepath.Join(dir, "lake"))
		text, err := init.Output()
		if found := timeShareKey.FindSubmatch(text); found != nil && err == nil {
			share, err = strconv.ParseFloat(string(found[1]), 64)
		}
		return err
	})
	return share, err
}

var timeShareKey = regexp.MustCompile(`time_share: ([0-9.]+)`)

// auditBacklog returns the total cost of the background audits that verify so many new orders.
func (b *bench) auditBacklog(ctx context.Context, backlog int) (total cost, err error) {
	const mostAudits = 20
	err = b.withUnverified(ctx, backlog, func(dir, stream string) error {
		for range mostAudits {
			c, share, err := b.auditInNode(ctx, dir, stream, 4*time.Second, 0)
			if err != nil {
				return err
			}
			b.say("%s: verified %.0f%% after an audit of %.1f s", b.twgd, 100*share, c.wall.Seconds())
			total.cpu += c.cpu
			total.wall += c.wall
			if share == 1 {
				return nil
			}
		}
		return fmt.Errorf("%d audits have not verified the backlog", mostAudits)
	})
	return total, err
}

// historyShare is the number of new records for each old one that an audit rechecks.
const historyShare = 4

// withUnverified calls audit with a stream whose Delta table has so many new orders. The table starts with a verified
// history, because the audits of a running stream also recheck old rows.
func (b *bench) withUnverified(ctx context.Context, backlog int, audit func(dir, stream string) error) error {
	fresh, _ := newFlatOrders(backlog, b.partitions, time.Now())
	history := fresh.share(historyShare)
	in, err := b.produceInput(ctx, history, "")
	if err != nil {
		return err
	}
	return b.inScratch(func(dir string) error {
		stream := "\n" + b.stream(in.topic, "file://"+dir+"/raw", "{name: lake, "+localDelta.options(dir)+"}") + decodeFlatOrders
		if _, err := b.runOnce(ctx, dir, stream); err != nil {
			return err
		}
		if _, _, err := b.runOn(ctx, loadedSink{dir: dir, records: in.records}, auditValues); err != nil {
			return err
		}
		for p, records := range fresh {
			for i := range records {
				records[i].Offset += int64(len(history[p]))
			}
		}
		if err := fresh.produce(ctx, b.kafka.Brokers(), in.topic); err != nil {
			return err
		}
		if _, err := b.runOnce(ctx, dir, stream); err != nil {
			return err
		}
		return audit(dir, stream)
	})
}
