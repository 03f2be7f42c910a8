package pipeline

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/source/cursored"
	"github.com/stream-arrow/twgd/pipeline/dedup"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

// CheckStreams finds mistakes within each stream and between streams. clustered says that there is
// a cluster. places are the places that other parts of the configuration write to, each with its
// key. It also tells each stream which others there are.
func CheckStreams(d *config.File, streams []Config, clustered bool, places map[string]string) {
	for i := range streams {
		streams[i].Check(d, fmt.Sprintf("streams[%d]", i), clustered)
	}
	ids := make([]string, len(streams))
	for i := range streams {
		ids[i], streams[i].configured = streams[i].Name, ids
	}
	checkNames(d, streams)
	checkPlaces(d, streams, places)
	for i := range streams {
		for j := range streams[:i] {
			checkTopics(d, streams, j, i)
		}
	}
}

const sharedAdvice = "; set shared: true if all nodes mount it, or use a bucket"

// CheckShared refuses a raw store that other nodes cannot read. why says why they must.
func CheckShared(d *config.File, streams []Config, why string) {
	for i, s := range streams {
		if s.Raw.To.Scheme() == "file" && !s.Raw.Shared {
			d.Problem(fmt.Sprintf("streams[%d].%s.shared", i, s.storeKey()), config.Problem{
				Text: why + ", and this directory is not marked as shared" + sharedAdvice})
		}
	}
}

// CheckApart refuses sinks that write to a directory of their own machine. Any node may recover
// what another has missed, so their files would be scattered over the machines.
func CheckApart(d *config.File, streams []Config) {
	for i, s := range streams {
		for j, k := range s.Sinks {
			if k.Options != nil && k.Options.Apart() {
				d.Problem(fmt.Sprintf("streams[%d].sinks[%d].%s.shared", i, j, k.Kind), config.Problem{
					Text: "recovery in a cluster can write from any node, and this directory is not marked as shared" + sharedAdvice})
			}
		}
	}
}

// once reports a problem if key was already used at another path.
func once(d *config.File, seen map[string]string, key, path, problem string) {
	if first, twice := seen[key]; twice && key != "" {
		d.Problem(path, config.Problem{Text: fmt.Sprintf("%s; already used by %s on line %d", problem, first, d.Line(first))})
	} else {
		seen[key] = path
	}
}

// checkPlaces finds two writers of one place. It compares raw, quarantine and sinks of all streams
// with each other and with seen. A stream with an invalid name has no place yet.
func checkPlaces(d *config.File, streams []Config, seen map[string]string) {
	for i, s := range streams {
		path := fmt.Sprintf("streams[%d]", i)
		if s.Name == "" || d.Noted(path+".name") || d.Noted(path+".id") {
			continue
		}
		if s.Raw.To != "" {
			usePlace(d, seen, string(s.Raw.To.Below(s.Name)), path+"."+s.storeKey()+".to")
		}
		usePlace(d, seen, string(s.Quarantine.To.Below(s.Name)), path+".quarantine.to")
		for j, k := range s.Sinks {
			if k.Options != nil {
				usePlace(d, seen, k.Options.Target(s.Name), fmt.Sprintf("%s.sinks[%d].%s", path, j, k.Kind))
			}
		}
	}
}

func usePlace(d *config.File, seen map[string]string, target, path string) {
	if target != "" {
		once(d, seen, placeOf(target), path, "duplicate destination, which would mix data")
	}
}

// checkTopics finds two streams that read one topic in one consumer group. The broker would assign
// each partition to only one of them.
func checkTopics(d *config.File, streams []Config, i, j int) {
	a, b := &streams[i].Source, &streams[j].Source
	if a.Options == nil || b.Options == nil {
		return
	}
	topic, shared := sources.Overlap(a.Options, b.Options)
	if !shared {
		return
	}
	first, second := fmt.Sprintf("streams[%d].source.%s", i, a.Kind), fmt.Sprintf("streams[%d].source.%s", j, b.Kind)
	if sources.Describe(b.Options).Position == sources.PositionInSender {
		d.Problem(second, config.Problem{Text: fmt.Sprintf("%s on line %d consumes the same queue, so each would get only some messages; use one stream with several sinks", first, d.Line(first))})
		return
	}
	if d.Hidden(first) || d.Hidden(second) {
		topic = "both read the same topics"
	}
	text := fmt.Sprintf("%s on line %d uses the same group, and %s: the broker would assign each partition to only one of them", first, d.Line(first), topic)
	d.Problem(second+".group", config.Problem{Text: text})
}

// placeOf returns a target in a form that can be compared.
func placeOf(target string) string {
	if l, err := config.ParseLocation(target); err == nil {
		return l.Place()
	}
	return target
}

// Check finds mistakes that involve several keys. clustered says that there is a cluster, which
// dedup needs.
func (s *Config) Check(d *config.File, path string, clustered bool) {
	if s.Source.Options != nil {
		s.Source.Options.Check(d.Report(path + ".source." + s.Source.Kind))
	}
	for j := range s.Sinks {
		s.Sinks[j].check(d, fmt.Sprintf("%s.sinks[%d]", path, j))
	}
	if q := s.Quarantine; q.Options != nil {
		q.Options.Check(d.Report(path + ".quarantine." + q.Kind))
	}
	s.checkRetention(d, path+".raw.retain_at_most")
	s.checkQuarantineRetention(d, path)
	s.checkDurability(d, path)
	s.checkTyped(d, path)
	s.checkTables(d, path)
	s.checkDedup(d, path, clustered)
	s.checkLatest(d, path)
	s.checkAudit(d, path)
	s.checkSplit(d, path)
}

// checkRetention refuses to delete records that a sink would still get in time.
func (s *Config) checkRetention(d *config.File, path string) {
	most := s.Raw.RetainAtMost
	if most == 0 {
		return
	}
	if most < s.Raw.Retain {
		d.Problem(path, config.Problem{Found: most.String(), Text: fmt.Sprintf("must be at least raw.retain (%s)", s.Raw.Retain)})
	}
	for _, k := range s.Sinks {
		if most <= k.Deadline {
			d.Problem(path, config.Problem{Found: most.String(), Text: fmt.Sprintf("raw would delete records before sink %s reaches its deadline (%s)", k.Name, k.Deadline)})
		}
	}
}

func (k *SinkConfig) check(d *config.File, path string) {
	if k.Options == nil {
		return
	}
	k.Options.Check(d.Report(path + "." + k.Kind))
	if age := k.Options.RollAge(); age > 0 && time.Duration(k.Deadline) <= 2*age {
		text := fmt.Sprintf("deadline must be more than twice roll.age (%s), so that files are stored in time", config.Duration(age))
		d.Problem(path+".deadline", config.Problem{Text: text, Found: d.Shown(path+".deadline", k.Deadline.String())})
	}
}

// checkTyped refuses sinks with a column for each field if nothing says what the values are.
func (s *Config) checkTyped(d *config.File, path string) {
	for j, k := range s.Sinks {
		if taker := ability.OfOptions(k.Options).TypeTaker; taker != nil && taker.TypesKey() != "" && !s.Decode.Value.InferFromTables {
			d.Problem(fmt.Sprintf("%s.sinks[%d].%s.%s", path, j, k.Kind, taker.TypesKey()), config.Problem{Text: "needs decode.value.infer_from_tables: true"})
		}
		if k.Options == nil || !k.Options.Typed() || s.Decode.Value.Given() || d.Noted(path+".decode.value") {
			continue
		}
		d.Problem(fmt.Sprintf("%s.sinks[%d].%s", path, j, k.Kind), config.Problem{
			Text:    "rows: typed requires decode.value in the stream",
			Allowed: "decode: {value: {registry: NAME}}, {value: {format: json}} or {value: {format: avro, schema: file:///…}}"})
	}
}

func (s *Config) checkDedup(d *config.File, path string, clustered bool) {
	x := s.Dedup
	if x.Mode == "drop" && !s.Contract.Unique && !d.Noted(path+".contract") && !d.Noted(path+".contract.unique") {
		d.Problem(path+".dedup.mode", config.Problem{Found: config.Quote(x.Mode), Text: "drop is safe only if distinct events never have equal content: " +
			"confirm with contract.unique: true, or start with mode: measure, which only counts"})
	}
	if x.Mode == "drop" && !clustered {
		d.Problem(path+".dedup.mode", config.Problem{Found: config.Quote(x.Mode), Text: "dedup requires a cluster; set cluster.size to 1 for a single node"})
	}
	if x.Active() && x.Timeout > x.Window/2 && !d.Noted(path+".dedup.window") && !d.Noted(path+".dedup.timeout") {
		d.Problem(path+".dedup.timeout", config.Problem{Found: d.Shown(path+".dedup.timeout", x.Timeout.String()),
			Text: fmt.Sprintf("must be at most half of window (%s), so that claims do not expire during retries", x.Window)})
	}
	x.content().Check(d, path+".dedup", &s.Decode, s.Parts())
}

func (x DedupConfig) content() dedup.Content {
	return dedup.Content{On: x.On, Fields: x.Fields, KeyFields: x.KeyFields}
}

// checkLatest refuses the settings of a stream that contradict a sink which keeps the latest record of each key.
func (s *Config) checkLatest(d *config.File, path string) {
	snapshots := sources.Describe(s.Source.Options).Snapshots
	if snapshots {
		s.checkSnapshots(d, path)
	}
	for i, k := range s.Sinks {
		if k.ExpectRowsFor > 0 && (sinks.KeepsLatest(k.Options) || s.Sole()) {
			d.Problem(fmt.Sprintf("%s.sinks[%d].expect_rows_for", path, i), config.Problem{
				Text: "needs a raw store, and a sink without keep: latest, whose rows can depend on records of any age; remove it"})
		}
		s.checkHeartbeat(d, fmt.Sprintf("%s.sinks[%d].heartbeat", path, i), &k)
		if ability.RowRetention(k.Options) > 0 && (sinks.KeepsLatest(k.Options) || s.Sole()) {
			d.Problem(fmt.Sprintf("%s.sinks[%d].%s.retain", path, i, k.Kind), config.Problem{
				Text: "needs a raw store, and a sink without keep: latest, whose rows can depend on records of any age; remove it"})
		}
		if c, ok := k.Options.(interface{ NeedsDefinitions() bool }); ok && c.NeedsDefinitions() && s.definitions(nil) == nil {
			d.Problem(fmt.Sprintf("%s.sinks[%d].%s.columns", path, i, k.Kind), config.Problem{Text: "source needs a postgres source; remove this key"})
		}
		s.checkOverrides(d, fmt.Sprintf("%s.sinks[%d].%s", path, i, k.Kind), &k)
		if ability.DeletesByValue(k.Options) && s.Decode.Value.Unwrap != "debezium" && !snapshots && !s.mayFilter(&k) {
			d.Problem(fmt.Sprintf("%s.sinks[%d].%s.key_from", path, i, k.Kind), config.Problem{
				Text: "value needs deletes: ignore, because a tombstone has no value; to delete rows, set unwrap: debezium, or take a table whose query filters out the deletes"})
		}
	}
	for _, k := range s.Sinks {
		if s.Dedup.Mode == "drop" && sinks.KeepsLatest(k.Options) {
			d.Problem(path+".dedup.mode", config.Problem{Found: config.Quote(s.Dedup.Mode), Text: fmt.Sprintf(
				"sink %s has keep: latest, and of the values A, B, A dropping would leave B; use mode: measure or none", k.Name)})
			return
		}
	}
}

// checkDurability refuses combinations in which an acknowledged record could be lost.
func (s *Config) checkDurability(d *config.File, path string) {
	problem := func(key, text string) { d.Problem(path+"."+key, config.Problem{Text: text}) }
	if d.Given(path+".raw.durable") && !s.Raw.Durable {
		problem("raw.durable", "raw must be durable, because offsets are committed once it has the records; only a sink that raw can refill may set durable: false")
	}
	if s.perRecord() && d.Given(path+".raw.flush.age") {
		problem("raw.flush.age", "has no effect with ack: record, which stores records without waiting; remove one of the two")
	}
	if s.Sole() {
		s.checkSole(problem)
	}
	if s.State.Retain > 0 && !s.keepsCursors() {
		problem("state.retain", "has an effect only with a Pulsar source; remove it")
	}
}

func (s *Config) checkSole(problem func(key, text string)) {
	const useRaw = "; use raw instead of state"
	if n := len(s.Sinks); n != 1 {
		problem("sinks", fmt.Sprintf("a stream without raw needs exactly one sink, whose commits gate the source, and has %d%s", n, useRaw))
	} else if s.Sinks[0].relaxed {
		problem("sinks[0].durable", "the only sink of a stream without raw must be durable, because offsets are committed once it has the rows")
	}
	if source, ok := s.Source.Options.(cursored.Source); ok {
		if key, text := source.CheckRetention(); key != "" {
			problem("source."+s.Source.Kind+"."+key, text)
		}
	} else if _, ok := s.Source.Options.(sources.Rereadable); !ok && s.Source.Options != nil {
		why := "twgd numbers its records itself, so only raw knows the position that belongs to a sink's coverage"
		if !sources.Describe(s.Source.Options).Traits.Replayable {
			why = "it cannot deliver a record again after the sink has lost it"
		}
		problem("state", fmt.Sprintf("source %s requires raw: %s%s", s.Source.Kind, why, useRaw))
	}
	if s.Dedup.Mode == "drop" {
		problem("dedup.mode", "drop requires raw, which keeps the dropped records; use mode: measure, or raw instead of state")
	}
}

func (s *Config) checkTables(d *config.File, path string) {
	s.Definitions().Check(d.Report(path))
	if d.Noted(path+".name") || s.hasUnnamed() { // each reference to that name would be reported as well
		return
	}
	for _, mistake := range s.Definitions().Mistakes() {
		d.ProblemInside(s.Definitions().Locate(path, mistake))
	}
	if len(s.Tables) > 0 && !s.Decode.Value.Given() && !d.Noted(path+".decode.value") {
		d.Problem(path+".tables", config.Problem{Text: "tables require decode.value in the stream, such as decode: {value: {format: json, others: infer}}"})
	}
	for i := range s.Sinks {
		if k := &s.Sinks[i]; s.TableOf(k) != "" && k.Options != nil {
			if why := s.refuseTable(k); why != "" {
				d.Problem(fmt.Sprintf("%s.sinks[%d].from", path, i), config.Problem{Text: why})
			}
		}
	}
}

// hasUnnamed reports whether the name of something that queries refer to is missing or was refused.
func (s *Config) hasUnnamed() bool {
	return slices.Contains(s.Definitions().Names(), "") ||
		slices.ContainsFunc(s.Lookups, func(l tables.LookupConfig) bool { return l.Name == "" }) ||
		slices.ContainsFunc(s.Functions, func(f tables.FunctionConfig) bool { return f.Name == "" }) ||
		slices.ContainsFunc(s.Secrets, func(k tables.SecretConfig) bool { return k.Name == "" })
}

// mayFilter reports whether a sink takes a table that filters records, or one with a mistake.
func (s *Config) mayFilter(k *SinkConfig) bool {
	if s.TableOf(k) == "" {
		return false
	}
	traits, err := s.Definitions().TraitsOf(k.From)
	return err != nil || traits.Filters
}

// refuseTable returns why a sink cannot take its table, or "".
func (s *Config) refuseTable(k *SinkConfig) string {
	traits, err := s.Definitions().TraitsOf(k.From)
	deriving := ability.OfOptions(k.Options).Deriving
	sharer := ability.OfOptions(k.Options).TableSharer
	switch {
	case errors.As(err, new(*tables.TableError)): // reported at the table
		return ""
	case err != nil:
		return err.Error()
	case deriving == nil:
		return "a " + k.Kind + " sink writes records as they arrived, and cannot take a derived table"
	case !k.Options.Typed():
		return "a derived table requires rows: typed"
	case traits.ByTopic && sharer != nil && sharer.SharesTable():
		return "a derived table with topics needs a table for each topic; put {topic} in the name of the sink's table, or filter by __kafka_topic instead"
	}
	return cmp.Or(deriving.CheckDerived(traits.Indexed), traits.RefuseLatest(k.Options), refuseVolatile(k, traits))
}

// refuseVolatile returns why a sink cannot take a table that calls a sidecar, or "".
func refuseVolatile(k *SinkConfig, traits tables.Traits) string {
	switch checker := ability.OfOptions(k.Options).VolatileChecker; {
	case traits.Volatile && checker != nil:
		return checker.CheckVolatile()
	case traits.Volatile && traits.Indexed:
		return "a " + k.Kind + " sink cannot take a table with both unnest and a sidecar, because a record that is written again could get rows " +
			"from two different answers; use an iceberg or parquet sink, or keep the list in one row"
	}
	return ""
}
