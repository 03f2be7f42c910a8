package lane

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
)

// lake is raw, a schema source and a sink with an independent table for each topic. Each topic has one partition.
type lake struct {
	sinks.Sink
	ability.Repairer
	*testing.T
	lane    *Lane
	ordered bool

	mu       sync.Mutex
	fault    func(ctx context.Context, operation, topic string) error // may be nil
	ends     map[string]int64                                         // of raw
	rawReads map[string]int
	rows     map[string][]int64 // offsets, in the order of their commits
	commits  map[string]int
	running  int // commits
	most     int
}

const (
	lakeRollAge  = 10 * time.Second
	lakeDeadline = 2 * time.Minute
	rowMemory    = 1000
)

// runLake runs f with a lane that fills some topics.
func runLake(t *testing.T, opt Options, topics []string, f func(*lake)) {
	synctest.Test(t, func(t *testing.T) {
		s := &lake{T: t, ordered: opt.Ordered, ends: map[string]int64{}, rawReads: map[string]int{}, rows: map[string][]int64{}, commits: map[string]int{}}
		opt.Sink, opt.Raw, opt.Deadline = s, s, lakeDeadline
		if opt.Noted == nil {
			opt.Noted = func(context.Context, record.Partition) (record.SpanSet, error) { return record.SpanSet{}, nil }
		}
		if opt.Roll.Age == 0 {
			opt.Roll.Age = lakeRollAge
		}
		if opt.Queue == 0 {
			opt.Queue = 64 << 20
		}
		if opt.Values != nil {
			opt.Values = &schema.Values{Bucket: storetest.NewFaultBucket(), Stream: "s", Source: s, Others: json.Infer}
		}
		s.lane = New(opt)
		for _, topic := range topics {
			s.lane.Fill(record.Partition{Topic: topic}, record.Span{})
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { s.lane.Run(ctx) })
		time.Sleep(5 * time.Second)
		f(s)
	})
}

func topicNames(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint(prefix, i))
	}
	return names
}

// inBothOrders runs a test with a sink that takes rows in any order, and with an ordered one.
func inBothOrders(t *testing.T, f func(*testing.T, Options)) {
	for _, ordered := range []bool{false, true} {
		t.Run(fmt.Sprint("ordered=", ordered), func(t *testing.T) { f(t, Options{Ordered: ordered}) })
	}
}

// produce stores n records of each topic in raw, and offers them.
func (s *lake) produce(n int64, topics ...string) {
	for _, topic := range topics {
		s.mu.Lock()
		span := record.Span{From: s.ends[topic], To: s.ends[topic] + n}
		s.ends[topic] = span.To
		s.mu.Unlock()
		p := record.Partition{Topic: topic}
		b := lakeBatch(p, span)
		s.lane.Offer(NewOffered(b, time.Now(), NewIDs(p)))
		b.Release()
	}
}

func lakeBatch(p record.Partition, span record.Span) *record.Batch {
	b := &record.Batch{Partition: p, First: span.From, Next: span.To}
	for o := span.From; o < span.To; o++ {
		b.Records = append(b.Records, record.Record{Offset: o, Value: []byte(`{"n":1}`)})
	}
	return b.Weigh(nil)
}

func (s *lake) setFault(f func(ctx context.Context, operation, topic string) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = f
}

// request waits like a request for a table, and returns its fault.
func (s *lake) request(ctx context.Context, operation, topic string) error {
	time.Sleep(tableLatency)
	s.mu.Lock()
	fault := s.fault
	s.mu.Unlock()
	if fault == nil {
		return nil
	}
	return fault(ctx, operation, topic)
}

func (s *lake) commitCounts() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.commits)
}

// checkComplete checks that each table has every record of its topic once, and that the lane holds nothing.
func (s *lake) checkComplete() {
	s.Helper()
	if st := s.lane.Status(); st.State != live || st.Reason != "" || st.QueueBytes != 0 {
		s.Errorf("the status is %+v", st)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for topic, end := range s.ends {
		rows := slices.Sorted(slices.Values(s.rows[topic]))
		if int64(len(rows)) != end || rows[end-1] != end-1 || int64(len(slices.Compact(rows))) != end {
			s.Errorf("table %s has %d rows of %d records", topic, len(s.rows[topic]), end)
		}
	}
}

func (s *lake) OpensTablesInParallel()        {}
func (s *lake) Open(context.Context) error    { return nil }
func (s *lake) Traits() sinks.Traits          { return sinks.Traits{Ordered: s.ordered} }
func (s *lake) TableName(topic string) string { return strings.TrimSuffix(topic, "-twin") }

func (s *lake) Begin() (sinks.Writer, error) {
	return &lakeWriter{lake: s, spans: map[record.Partition]record.SpanSet{}}, nil
}

func (s *lake) Schema(ctx context.Context, _ schema.Ref) (schema.Schema, error) {
	return schema.Schema{Encoding: schema.JSON}, s.request(ctx, "schema", "")
}

func (s *lake) Coverage(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	if err := s.request(ctx, "read", p.Topic); err != nil {
		return record.SpanSet{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.covered(p.Topic), nil
}

func (s *lake) covered(topic string) (set record.SpanSet) {
	for _, o := range s.rows[topic] {
		set.Add(record.Span{From: o, To: o + 1})
	}
	return set
}

func (s *lake) Read(_ context.Context, p record.Partition, span record.Span, f func(*record.Batch) error) error {
	s.mu.Lock()
	s.rawReads[p.Topic]++
	s.mu.Unlock()
	for from := span.From; from < span.To; from += 50 {
		b := lakeBatch(p, record.Span{From: from, To: min(from+50, span.To)})
		err := f(b)
		b.Release()
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *lake) Written(context.Context, record.Partition, int64) (time.Time, bool, error) {
	return time.Now(), true, nil
}

type lakeWriter struct {
	lake  *lake
	spans map[record.Partition]record.SpanSet
	rows  int64
}

func (w *lakeWriter) Add(b *sinks.Batch) error {
	set := w.spans[b.Partition].Clone()
	set.Add(b.Span)
	w.spans[b.Partition] = set
	w.rows += b.Span.Len()
	return nil
}

func (w *lakeWriter) Size() sinks.Size {
	return sinks.Size{Rows: w.rows, Held: w.rows * rowMemory, Out: w.rows}
}
func (w *lakeWriter) Spans() map[record.Partition]record.SpanSet { return maps.Clone(w.spans) }
func (w *lakeWriter) Discard()                                   {}

func (w *lakeWriter) Commit(ctx context.Context, _ sinks.Report) (sinks.Receipt, error) {
	s := w.lake
	s.countRunning(1)
	defer s.countRunning(-1)
	for p := range w.spans {
		if err := s.request(ctx, "commit", p.Topic); err != nil {
			return sinks.Receipt{}, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	receipt := sinks.Receipt{Spans: w.Spans(), Rows: w.rows, Holds: map[record.Partition]record.SpanSet{}}
	for p, set := range w.spans {
		if err := sinks.Continues(p, set, int64(len(s.rows[p.Topic]))); s.ordered && err != nil {
			return sinks.Receipt{}, err
		}
		for _, span := range set.Spans() { // rows that it has are added again, so that the test notices them
			for o := span.From; o < span.To; o++ {
				s.rows[p.Topic] = append(s.rows[p.Topic], o)
			}
		}
		s.commits[p.Topic]++
		receipt.Holds[p] = s.covered(p.Topic)
	}
	return receipt, nil
}

func (s *lake) countRunning(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running += n
	s.most = max(s.most, s.running)
}

var errDown = &sinks.Error{Kind: sinks.Retry, Reason: "the table does not answer"}

// breaking returns a fault of the tables whose names start with "broken".
func breaking(hangs bool, operations ...string) func(context.Context, string, string) error {
	return func(ctx context.Context, operation, topic string) error {
		if !strings.HasPrefix(topic, "broken") || !slices.Contains(operations, operation) {
			return nil
		}
		if hangs {
			<-ctx.Done()
		}
		return errDown
	}
}

func TestABusyTableDoesNotCloseTheLoadsOfOthers(t *testing.T) {
	quiet := topicNames("quiet", 7)
	runLake(t, Options{Roll: sinks.Roll{Rows: 1000, Age: time.Hour}}, append(quiet, "busy"), func(s *lake) {
		for range 12 {
			s.produce(1000, "busy")
			s.produce(1, quiet...)
			time.Sleep(time.Second)
		}
		if got := s.commitCounts(); !maps.Equal(got, map[string]int{"busy": 12}) {
			t.Errorf("the commits are %v", got)
		}
		time.Sleep(time.Hour)
		if got := s.commitCounts(); got["quiet0"] != 1 {
			t.Errorf("the commits after the roll age are %v", got)
		}
		s.checkComplete()
	})
}

func TestSoundTablesKeepTheirPaceBesideBrokenOnes_Slow(t *testing.T) {
	cases := map[string]struct {
		broken int
		rate   int64 // records a second of each broken table
		fault  func(context.Context, string, string) error
	}{
		"one fails":                    {1, 1, breaking(false, "read", "commit")},
		"a busy one fails":             {1, 40, breaking(false, "read", "commit")},
		"a busy one fails to commit":   {1, 40, breaking(false, "commit")},
		"a busy one hangs":             {1, 40, breaking(true, "read", "commit")},
		"a busy one hangs in a commit": {1, 40, breaking(true, "commit")},
		"many fail":                    {40, 1, breaking(false, "read", "commit")},
		"ten hang":                     {10, 1, breaking(true, "read", "commit")},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			inBothOrders(t, func(t *testing.T, opt Options) {
				opt.Roll.Rows, opt.Queue = 100, 32<<20
				sound, broken := topicNames("sound", 8), topicNames("broken", c.broken)
				runLake(t, opt, slices.Concat(sound, broken), func(s *lake) {
					s.setFault(c.fault)
					const duration = 5 * time.Minute
					for range duration / time.Second {
						s.produce(c.rate, broken...)
						s.produce(1, sound...)
						time.Sleep(time.Second)
					}
					usual, commits := int(duration/(lakeRollAge+time.Second)), s.commitCounts()
					for _, topic := range sound {
						if n := commits[topic]; n < usual || n > int(duration/lakeRollAge) {
							t.Errorf("table %s has %d commits; want about %d", topic, n, usual)
						}
					}
					checkBrokenComeFirst(t, s.lane, c.broken, c.rate*int64(duration/time.Second))
					s.setFault(nil)
					time.Sleep(4 * lakeDeadline) // for the commits that hang
					s.checkComplete()
				})
			})
		})
	}
}

func checkBrokenComeFirst(t *testing.T, l *Lane, broken int, backlog int64) {
	t.Helper()
	tables := l.Tables()
	if st := l.Status(); st.State != waiting || st.Reason != errDown.Reason {
		t.Errorf("the sink is %s: %s", st.State, st.Reason)
	}
	for i, st := range tables {
		isBroken := strings.HasPrefix(st.Name, "broken") && st.State == waiting && st.Records == backlog && st.LastCommit.IsZero()
		isSound := strings.HasPrefix(st.Name, "sound") && st.State == live && time.Since(st.LastCommit) < 2*lakeRollAge
		if i < broken && !isBroken || i >= broken && !isSound {
			t.Errorf("table %d is %+v", i, st)
		}
	}
}

func TestFailedLoadsGiveUpMemoryThatSoundTablesNeed(t *testing.T) {
	inBothOrders(t, func(t *testing.T, opt Options) {
		opt.Queue = 2 << 20
		broken := topicNames("broken", 20)
		runLake(t, opt, append(broken, "sound"), func(s *lake) {
			s.setFault(breaking(false, "read", "commit"))
			for range 100 {
				s.produce(10, broken...)
				s.produce(1, "sound")
				time.Sleep(time.Second)
			}
			for _, st := range s.lane.Tables() {
				if st.Name == "sound" && (st.State != live || st.Records > 11) {
					t.Errorf("the sound table is %+v", st)
				}
			}
			s.mu.Lock()
			reads := maps.Clone(s.rawReads)
			s.mu.Unlock()
			time.Sleep(10 * time.Minute)
			s.mu.Lock()
			if !maps.Equal(reads, s.rawReads) {
				t.Errorf("raw was read for tables that do not answer: %v, then %v", reads, s.rawReads)
			}
			s.mu.Unlock()
			s.setFault(nil)
			time.Sleep(lakeDeadline)
			s.checkComplete()
		})
	})
}

func TestTablesAreCommittedConcurrentlyWithinHalfTheQueue(t *testing.T) {
	for queue, want := range map[int64]int{256 << 20: tablesAtOnce - retriesAtOnce, 17 << 20: 8, 1 << 20: 2} {
		topics := topicNames("t", 64)
		runLake(t, Options{Queue: queue}, topics, func(s *lake) {
			s.produce(1, topics...)
			time.Sleep(2 * lakeRollAge)
			s.checkComplete()
			if s.most != want {
				t.Errorf("a queue of %d bytes allows %d commits at once, want %d", queue, s.most, want)
			}
		})
	}
}

func TestADecodingFaultStopsOnlyItsTable(t *testing.T) {
	runLake(t, Options{Values: &schema.Values{}}, []string{"known", "new"}, func(s *lake) {
		s.produce(1, "known")
		time.Sleep(2 * lakeRollAge)
		s.setFault(func(_ context.Context, operation, _ string) error {
			if operation == "schema" {
				return errors.New("the registry is unreachable")
			}
			return nil
		})
		for range 60 {
			s.produce(1, "new", "known")
			time.Sleep(time.Second)
		}
		tables := s.lane.Tables()
		if st := tables[0]; st.Name != "new" || !strings.Contains(st.Reason, "the registry is unreachable") || st.Records != 60 {
			t.Errorf("the first table is %+v", st)
		}
		if st := tables[1]; st.State != live || st.Records > 11 {
			t.Errorf("the second table is %+v", st)
		}
		s.setFault(nil)
		time.Sleep(time.Minute)
		s.checkComplete()
	})
}

func TestABlockedTopicDoesNotStopAnotherOfItsTable(t *testing.T) {
	inBothOrders(t, func(t *testing.T, opt Options) {
		opt.Roll.Age = 90 * time.Second // longer than the interval at which a blocked topic is tried
		runLake(t, opt, []string{"a", "a-twin"}, func(s *lake) {
			s.setFault(func(_ context.Context, operation, topic string) error {
				if operation == "commit" && topic == "a-twin" {
					return &sinks.TopicError{Partition: record.Partition{Topic: topic}, Err: &sinks.Error{Kind: sinks.Blocked, Reason: "wrong key"}}
				}
				return nil
			})
			for range 90 {
				s.produce(1, "a", "a-twin")
				time.Sleep(7 * time.Second)
			}
			if tables, n := s.lane.Tables(), s.commitCounts()["a"]; len(tables) != 1 || tables[0].State != blocked || n < 5 {
				t.Errorf("the other topic has %d commits, and the tables are %+v", n, tables)
			}
			s.setFault(nil)
			time.Sleep(5 * time.Minute)
			s.checkComplete()
		})
	})
}

// denying refuses some operations as a catalog does without a privilege. Other commits hang.
func denying(operations ...string) func(context.Context, string, string) error {
	return func(ctx context.Context, operation, topic string) error {
		denied := &sinks.Error{Kind: sinks.Blocked, Reason: "denied"}
		switch {
		case !slices.Contains(operations, operation):
			return breaking(true, "commit")(ctx, operation, topic)
		case operation == "commit":
			return &sinks.TopicError{Partition: record.Partition{Topic: topic}, Err: denied}
		}
		return denied
	}
}

func TestABlockedTableKeepsItsDurationWhenItsReadsFailToo(t *testing.T) {
	runLake(t, Options{}, []string{"broken"}, func(s *lake) {
		s.setFault(denying("read", "commit"))
		s.produce(1, "broken")
		time.Sleep(lakeRollAge + time.Second)
		first := s.lane.Status()
		time.Sleep(2 * time.Minute)
		if st := s.lane.Status(); first.State != blocked || st.State != blocked || !st.Since.Equal(first.Since) {
			t.Errorf("the sink was %s since %v, and is %s since %v", first.State, first.Since, st.State, st.Since)
		}
	})
}

func TestTheStatusDropsARefusalOnceARequestHasAnotherResult(t *testing.T) {
	for name, c := range map[string]struct {
		denied []string
		within time.Duration
	}{
		"a read succeeds":    {[]string{"read", "commit"}, 2 * maxRetryDelay},
		"a commit times out": {[]string{"commit"}, refusedAgain + lakeRollAge + lakeDeadline},
	} {
		runLake(t, Options{}, []string{"broken"}, func(s *lake) {
			s.setFault(denying(c.denied...))
			s.produce(1, "broken")
			time.Sleep(2 * time.Minute)
			s.setFault(denying())
			time.Sleep(c.within)
			if st, table := s.lane.Status(), s.lane.Tables()[0]; st.State == blocked || table.State == blocked {
				t.Errorf("%s: the sink is %s, and its table is %s: %s", name, st.State, table.State, table.Reason)
			}
			s.setFault(denying("commit"))
			time.Sleep(3 * lakeDeadline)
			if st := s.lane.Status(); st.State != blocked {
				t.Errorf("%s: after another refusal, the sink is %s", name, st.State)
			}
		})
	}
}

func TestOnlyATableThatAnswersIsLoggedAsRecovered(t *testing.T) {
	for _, revoked := range []bool{false, true} {
		var log bytes.Buffer
		runLake(t, Options{Log: slog.New(slog.NewTextHandler(&log, nil))}, []string{"broken"}, func(s *lake) {
			s.setFault(breaking(true, "read", "commit"))
			s.produce(1, "broken")
			time.Sleep(2 * lakeDeadline)
			if revoked {
				s.lane.Revoked(record.Partition{Topic: "broken"})
			} else {
				s.setFault(nil)
			}
			time.Sleep(3 * lakeDeadline)
		})
		if text := log.String(); strings.Contains(text, "sink recovered") == revoked || strings.Contains(text, "no more rows") != revoked {
			t.Errorf("revoked is %t, and the log is:\n%s", revoked, text)
		}
	}
}

func TestTheFaultOfATableEndsWhenItsPartitionsAreRevoked(t *testing.T) {
	runLake(t, Options{}, []string{"broken", "sound"}, func(s *lake) {
		s.setFault(breaking(false, "read", "commit"))
		s.produce(1, "broken")
		time.Sleep(2 * lakeDeadline)
		if st := s.lane.Status(); st.State != waiting {
			t.Fatalf("the sink is %s", st.State)
		}
		s.lane.Revoked(record.Partition{Topic: "broken"})
		time.Sleep(2 * minScanInterval)
		if st, tables := s.lane.Status(), s.lane.Tables(); st.State != live || len(tables) != 1 {
			t.Errorf("the sink is %s, and its tables are %+v", st.State, tables)
		}
	})
}

func TestAShutdownCommitsAllSoundTablesBesideABrokenOne(t *testing.T) {
	sound := topicNames("sound", 200)
	runLake(t, Options{Queue: 4 << 20, Roll: sinks.Roll{Age: time.Hour}}, append(sound, "broken"), func(s *lake) {
		time.Sleep(2 * lakeDeadline)
		s.setFault(breaking(false, "read", "commit"))
		s.produce(1, "broken")
		s.produce(1, sound...)
		began := time.Now()
		s.lane.Drain()
		<-s.lane.Drained()
		if n, took := len(s.commitCounts()), time.Since(began); n != len(sound) || took <= drainPatience || took > time.Minute {
			t.Errorf("%d tables were committed in %v", n, took)
		}
	})
}

func TestBackfillOfABrokenTableFailsAtOnceAndOnlyForItsTopic(t *testing.T) {
	runLake(t, Options{}, nil, func(s *lake) {
		broken, sound := record.Partition{Topic: "broken"}, record.Partition{Topic: "sound"}
		s.setFault(breaking(true, "read", "commit"))
		s.lane.Adopt(broken)
		s.lane.Adopt(sound)
		time.Sleep(2 * answerTime)
		began := time.Now()
		if err := s.lane.Backfill(context.Background(), broken, record.Span{To: 5}); !OfTopic(err) || time.Since(began) > 0 {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
		s.setFault(func(context.Context, string, string) error { return errDown })
		if err := s.lane.Backfill(context.Background(), sound, record.Span{To: 5}); !OfTopic(err) || !errors.Is(err, errDown) {
			t.Errorf("a failed commit gives %v", err)
		}
	})
}

func TestNewTopicsArePreparedConcurrentlyWhileKnownOnesContinue(t *testing.T) {
	fresh := topicNames("new", 10*preparationsAtOnce)
	runLake(t, Options{Values: &schema.Values{}, Roll: sinks.Roll{Age: time.Second}, Workers: 2}, append(fresh, "known"), func(s *lake) {
		s.produce(1, "known")
		time.Sleep(5 * time.Second)
		s.setFault(func(_ context.Context, operation, _ string) error {
			if operation == "schema" {
				time.Sleep(time.Second - tableLatency)
			}
			return nil
		})
		s.produce(1, fresh...)
		s.produce(1, "known")
		time.Sleep(1500 * time.Millisecond)
		if commits := s.commitCounts(); !maps.Equal(commits, map[string]int{"known": 2}) {
			t.Errorf("the commits are %v", commits)
		}
		time.Sleep(10 * time.Second)
		s.checkComplete()
	})
}

func TestATableWhoseCommitHangsIsListedFirstBeforeItFails(t *testing.T) {
	runLake(t, Options{}, []string{"a", "broken"}, func(s *lake) {
		s.setFault(breaking(true, "commit"))
		s.produce(1, "a", "broken")
		time.Sleep(lakeRollAge + slowCommit + time.Second)
		if st := s.lane.Tables()[0]; st.Name != "broken" || st.State != behind || st.Reason == "" || time.Since(st.Since) != slowCommit+time.Second {
			t.Errorf("the first table is %+v", st)
		}
	})
}
