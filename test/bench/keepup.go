//go:build e2e

package main

import (
	"context"
	"fmt"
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
	return nil
}

// auditBacklog returns the total cost of the background audits that verify so many new orders in Delta.
// The table starts with a verified history, because the audits of a running stream also recheck old rows.
func (b *bench) auditBacklog(ctx context.Context, backlog int) (total cost, err error) {
	const (
		historyShare = 4 // new records for each old one that is rechecked
		mostAudits   = 20
	)
	fresh, _ := newFlatOrders(backlog, b.partitions, time.Now())
	history := fresh.share(historyShare)
	in, err := b.produceInput(ctx, history, "")
	if err != nil {
		return total, err
	}
	err = b.inScratch(func(dir string) error {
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
		for range mostAudits {
			c, share, err := b.auditInNode(ctx, dir, stream, 4*time.Second)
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
