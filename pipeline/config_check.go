package pipeline

import (
	"fmt"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources"
)

// CheckStreams finds mistakes within each stream and between streams. clustered says that there is
// a cluster. places are the places that other parts of the configuration write to, each with its
// key.
func CheckStreams(d *config.File, streams []Config, clustered bool, places map[string]string) {
	for i := range streams {
		streams[i].Check(d, fmt.Sprintf("streams[%d]", i), clustered)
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

// checkNames finds streams with the same name, and sinks with the same name in one stream.
func checkNames(d *config.File, streams []Config) {
	names := map[string]string{}
	for i, s := range streams {
		path := fmt.Sprintf("streams[%d]", i)
		once(d, names, s.Name, path+".name", "duplicate stream name")
		sinks := map[string]string{}
		for j, k := range s.Sinks {
			once(d, sinks, k.Name, fmt.Sprintf("%s.sinks[%d].name", path, j), "duplicate sink name")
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
		if s.Name == "" || d.Noted(path+".name") {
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
