//go:build e2e

package compat

import (
	"cmp"
	"go/ast"
	"go/types"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

// enumerated lists the values of JSON fields and metric labels by the package that defines them. Most
// appear only during a fault, so the check is that the package still has the string.
var enumerated = map[string]string{
	"cluster":         "ok degraded no_quorum founding restoring active terminating left failed joining worker recovery voter standby",
	"pipeline":        "running starting paused waiting blocked stopped good work warn bad",
	"pipeline/lane":   "live behind waiting blocked paused",
	"pipeline/forget": "searching found raw sinks done no_eraser former_sink missing_files no_values archived undecodable",
	"pipeline/audit": "accounted unaccounted incomplete damaged damage gap log ahead lost missing rows_missing rows_extra uncounted expired rejected " +
		"original_rejected original_missing sink reject_log duplicate_log duplicate topic source forget_log value values misfit unreadable",
	"sinks": "sink oversize decode contract dq",
}

// recordedAs has the former names of unexported types that have moved. Their JSON fields must remain.
var recordedAs = map[string]string{"internal/client/pulsarconn.Entry": "sources/pulsar/internal/control.Entry", "pipeline/internal/pause.marker": "pipeline.pauseMarker",
	"internal/change/permit.storedLease": "pipeline/internal/rebuild.storedLease",
	"internal/client/glue.request":       "sinks/internal/glue.request",
	"sinks/internal/filesink.manifest":   "sinks/parquet.manifest", "sinks/internal/datafile.Run": "sinks/iceberg/internal/datafile.Run"}

var metricRow = regexp.MustCompile("(?m)^\\| `(twg_\\w+)` \\| (\\w+) \\| ([^|]*)\\|")

// addSource adds what a healthy node does not show: all JSON fields, enumerated values and metrics.
func (s surface) addSource(t *testing.T) {
	all, err := product()
	harness.Must(t, err)
	for _, p := range all {
		path := strings.TrimPrefix(p.PkgPath, module+"/")
		if strings.HasSuffix(path, "test") {
			continue
		}
		recorded := cmp.Or(formerPaths[path], path)
		for _, name := range p.Types.Scope().Names() {
			if declared, ok := p.Types.Scope().Lookup(name).(*types.TypeName); ok {
				s.addFields(cmp.Or(recordedAs[path+"."+name], recorded+"."+name), declared.Type())
			}
		}
		for _, file := range p.Syntax {
			s.addEnumerated(path, file)
		}
	}
	// A test in cmd/twgd/internal/cli keeps this page equal to the metrics that a node registers.
	for _, m := range metricRow.FindAllStringSubmatch(readFile(t, *source, "docs/reference/metrics.md"), -1) {
		s.add("metric %s %s", m[1], m[2])
		for _, label := range strings.Fields(strings.ReplaceAll(m[3], ",", "")) {
			s.add("metric %s{%s}", m[1], label)
		}
	}
}

func (s surface) addFields(owner string, typ types.Type) {
	fields, ok := typ.Underlying().(*types.Struct)
	if !ok {
		return
	}
	for i := range fields.NumFields() {
		name, _, _ := strings.Cut(reflect.StructTag(fields.Tag(i)).Get("json"), ",")
		switch {
		case name == "" && fields.Field(i).Embedded():
			s.addFields(owner, fields.Field(i).Type())
		case name != "" && name != "-":
			s.add("field %s %s", owner, name)
		}
	}
}

func (s surface) addEnumerated(path string, file *ast.File) {
	if path == "pipeline/internal/rowstate" { // it defines the reasons for which an audit expects no row
		path = "pipeline/audit"
	}
	values := strings.Fields(enumerated[path])
	for node := range ast.Preorder(file) {
		if literal, ok := node.(*ast.BasicLit); ok && slices.Contains(values, strings.Trim(literal.Value, `"`)) {
			s.add("value %s %s", path, literal.Value)
		}
	}
}
