package change

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
)

// Cohorts records which settings the rows of a sink follow. A rewrite gives its plan to all offsets and forgets the
// earlier settings, although the rows older than raw stay as they were.
//
// A row follows one of the cohorts that have its offset. There are several if a rewrite was interrupted. The row of any
// other offset follows State.Written, with the plan of its schedule.
type Cohorts struct {
	List []Cohort `json:"list"`
	// Mask is stored before a mask changes any row, and is removed when it has reached all of them.
	Mask *BegunMask `json:"mask,omitempty"`

	// Earlier has the cohorts from before each rebuild of an Iceberg or Delta table, which a rollback can bring back.
	Earlier []Cohort `json:"earlier,omitempty"`
	// Reverted has, by topic, the number of the first entry in the log of findings that follows the latest Revert.
	Reverted map[string]int64 `json:"reverted,omitempty"`
}

// Cohort has the offsets whose rows may follow the same settings.
type Cohort struct {
	Settings Settings `json:"settings"`
	Offsets  Offsets  `json:"offsets"`
}

// BegunMask identifies a mask that has not finished. The rows at its offsets follow their cohort, unless their table or
// file has the id. They then follow the mask's settings.
type BegunMask struct {
	ID int64 `json:"id,string"`
	Cohort
}

// BeginMask returns the mask that gives these settings to the rows at some offsets.
//
// Its id depends on the first offset of each partition. A later mask with the same settings has another id, because the
// oldest rows no longer need it. If raw is restored to a state from before the mask, the id is the same again, and the
// sink does not repeat the mask. A Revert changes the id, because a rollback leaves that of the undone mask in the table.
func (c *Cohorts) BeginMask(settings Settings, offsets Offsets) *BegunMask {
	firsts := map[string]int64{}
	for path, spans := range offsets {
		firsts[path] = spans[0].From
	}
	identity := fmt.Appendln(nil, settings.Digest(), firsts) // fmt sorts the keys
	if len(c.Reverted) > 0 {
		identity = fmt.Appendln(identity, c.Reverted)
	}
	sum := sha256.Sum256(identity)
	id := int64(binary.BigEndian.Uint64(sum[:])>>1) | 1
	return &BegunMask{ID: id, Cohort: Cohort{Settings: settings, Offsets: offsets}}
}

// Offsets has some offsets of each partition, by its path.
type Offsets map[string][]record.Span

// Of returns those of a partition.
func (o Offsets) Of(p record.Partition) record.SpanSet { return record.NewSpanSet(o[p.Path()]...) }

// Add adds offsets of a partition.
func (o Offsets) Add(p record.Partition, more record.SpanSet) {
	set := o.Of(p)
	set.Union(more)
	if set.Len() > 0 {
		o[p.Path()] = set.Spans()
	}
}

// unknownKey is the only key in the settings of rows whose real ones were not recorded.
const unknownKey = "unknown"

// Unknown returns the settings of such rows. They differ from any configuration.
func Unknown() Settings { return Settings{unknownKey: "true"} }

// IsUnknown reports whether these are the settings of such rows.
func (s Settings) IsUnknown() bool { return s[unknownKey] != "" }

// Plans returns the offsets of a partition whose rows may follow each plan, by its hash. The empty hash stands for no
// query, and one that no plan has for unknown settings.
func (c *Cohorts) Plans(p record.Partition) map[string]record.SpanSet {
	cohorts := c.List
	if c.Mask != nil {
		cohorts = append(slices.Clip(cohorts), c.Mask.Cohort)
	}
	plans := map[string]record.SpanSet{}
	for _, cohort := range cohorts {
		hash := cohort.Settings[Query]
		if cohort.Settings.IsUnknown() {
			hash = unknownKey
		}
		set := cohort.Offsets.Of(p)
		set.Union(plans[hash])
		plans[hash] = set
	}
	return plans
}

// Of returns the offsets of a partition that belong to any cohort.
func (c *Cohorts) Of(p record.Partition) (all record.SpanSet) {
	for _, cohort := range c.List {
		all.Union(cohort.Offsets.Of(p))
	}
	return all
}

// Add notes that the rows at some offsets may follow these settings.
func (c *Cohorts) Add(settings Settings, p record.Partition, offsets record.SpanSet) {
	if offsets.Len() == 0 {
		return
	}
	i := slices.IndexFunc(c.List, func(cohort Cohort) bool { return maps.Equal(cohort.Settings, settings) })
	if i < 0 {
		i = len(c.List)
		c.List = append(c.List, Cohort{Settings: settings, Offsets: Offsets{}})
	}
	c.List[i].Offsets.Add(p, offsets)
}

// Remove takes some offsets out of all cohorts.
func (c *Cohorts) Remove(p record.Partition, offsets record.SpanSet) {
	for _, cohort := range c.List {
		rest := cohort.Offsets.Of(p).Difference(offsets)
		delete(cohort.Offsets, p.Path())
		cohort.Offsets.Add(p, rest)
	}
	c.List = slices.DeleteFunc(c.List, func(cohort Cohort) bool { return len(cohort.Offsets) == 0 })
}

// Remember adds the present cohorts of some partitions to Earlier.
func (c *Cohorts) Remember(partitions []record.Partition) {
	earlier := Cohorts{List: c.Earlier}
	for _, cohort := range c.List {
		for _, p := range partitions {
			earlier.Add(cohort.Settings, p, cohort.Offsets.Of(p))
		}
	}
	c.Earlier = earlier.List
}

// Revert gives the rows at some offsets their Earlier cohorts again. Those at the doubtful offsets may also still
// follow their present ones. If a release before 0.7.0 has rebuilt the table, their earlier settings are unknown.
func (c *Cohorts) Revert(p record.Partition, offsets, doubtful record.SpanSet) {
	earlier := Cohorts{List: c.Earlier}
	remembered := earlier.Of(p)
	if remembered.Len() == 0 {
		c.Add(Unknown(), p, offsets.Intersection(c.Of(p)))
	}
	c.Remove(p, offsets.Intersection(remembered).Difference(doubtful))
	for _, cohort := range c.Earlier {
		c.Add(cohort.Settings, p, cohort.Offsets.Of(p).Intersection(offsets))
	}
}

// Convert notes that all rows have followed the edit of the chosen settings to their values in now.
func (c *Cohorts) Convert(now Settings, chosen func(path string) bool) {
	for i := range c.List {
		settings := c.List[i].Settings
		for _, path := range now.Differences(settings) {
			if chosen(path) {
				settings = settings.With(path, now[path])
			}
		}
		c.List[i].Settings = settings
	}
}

const cohortsName = "rows.json"

// Cohorts returns those of a sink. found is false if none are stored, or if their object is corrupt.
func (s Store) Cohorts(ctx context.Context, sink string) (_ Cohorts, found bool, _ error) {
	body, err := s.Bucket.Read(ctx, s.folder(sink)+cohortsName)
	if errors.Is(err, objstore.ErrNotFound) {
		return Cohorts{}, false, nil
	} else if err != nil {
		return Cohorts{}, false, err
	}
	var o object
	if json.Unmarshal(body, &o) != nil || o.Version != version || o.Cohorts == nil {
		return Cohorts{}, false, nil
	}
	o.Cohorts.List = slices.DeleteFunc(o.Cohorts.List, func(cohort Cohort) bool { return len(cohort.Offsets) == 0 })
	return *o.Cohorts, true, nil
}

// SetCohorts stores those of a sink.
func (s Store) SetCohorts(ctx context.Context, sink string, c Cohorts) error {
	return s.write(ctx, s.folder(sink)+cohortsName, object{Cohorts: &c})
}
