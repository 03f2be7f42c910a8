// Package structure holds the source tree against the documents that describe it.
package structure

import (
	"os/exec"
	"strings"
	"testing"
)

const module = "github.com/stream-arrow/twgd"

// libraries is everything below the command.
const libraries = "internal/** lease dedupset fsm/** backup cluster/** sources/** sinks/** pipeline/**"

// rules says who may import what, directly or indirectly. The first matching rule applies, and tests are exempt.
var rules = []struct{ packages, allowed string }{
	{"internal/format/avrofile internal/table/complete internal/change/refill internal/table/tablecopy internal/table/tabledef", "internal/record"},
	{"internal/events internal/change/remedy", "internal/text/termtext"},
	{"internal/table/override", "internal/table/topicname"},
	{"internal/change/filememo", "internal/format/binenc internal/record"},
	{"internal/table/committer", "internal/process/guard internal/record"},
	{"internal/process/extsort", "internal/process/scratch"},
	{"internal/process/activity", "internal/process/guard"},
	{"internal/objstore", "internal/client/awskeys internal/client/httpretry internal/process/scratch"},
	{"internal/change/entries internal/change/removal internal/objstore/preflight", "internal/text/plural internal/objstore internal/client/awskeys internal/client/httpretry internal/process/scratch"},
	{"internal/source/predecessor", "internal/text/plural internal/objstore/preflight internal/record internal/objstore internal/client/awskeys internal/client/httpretry internal/process/scratch"},
	{"internal/client/awsapi", "internal/client/awskeys internal/client/httpretry"},
	{"internal/client/oauth", "internal/client/httpretry internal/client/tlsfiles"},
	{"internal/client/pulsarconn", "internal/config internal/client/httpretry internal/client/oauth internal/record internal/client/tlsfiles"},
	{"internal/client/kafkaconn", "internal/config internal/client/httpretry internal/client/oauth internal/client/tlsfiles internal/process/vnet"},
	{"internal/admin", "internal/process/vnet"},
	{"internal/client/iceberg/**",
		"internal/client/iceberg/** internal/client/awsapi internal/client/awskeys internal/client/httpretry internal/client/oauth internal/objstore internal/change/remedy internal/text/termtext internal/process/scratch internal/client/tlsfiles internal/process/vnet"},
	{"internal/ability", "internal/** sinks pipeline/codec/column"},
	{"internal/source/cursored", "internal/** sources"},
	{"internal/source/storedat", "internal/record"},
	{"internal/client/glue internal/change/recast internal/table/rowdigest", "internal/** sinks pipeline/codec/column"},
	{"internal/change internal/change/period internal/change/standing", "internal/** sinks sinks/raw sinks/internal/** pipeline/codec/column"},
	{"internal/change/permit internal/change/control", "internal/** lease sinks sinks/raw sinks/internal/** pipeline/codec/column"},
	{"internal/**", ""},
	{"lease dedupset fsm/settings fsm/members", "internal/format/binenc internal/process/retry"},
	{"fsm backup cluster/**",
		"lease dedupset fsm/** backup cluster/** internal/objstore internal/process/scratch internal/client/awskeys internal/client/httpretry internal/config internal/format/binenc internal/process/retry"},
	{"sources/**", "internal/** sources/**"},
	{"sinks/delta/**",
		"internal/** sinks sinks/internal/** sinks/delta/** pipeline/codec pipeline/codec/column pipeline/codec/json pipeline/codec/internal/**"},
	{"sinks/iceberg/** sinks/internal/convert sinks/internal/lakehouse sinks/internal/tablesink sinks/internal/upsert",
		"internal/** sinks sinks/internal/** sinks/iceberg/** pipeline/codec pipeline/codec/column pipeline/codec/json pipeline/codec/internal/**"},
	{"sinks/flight sinks/zerobus sinks/files sinks/pulsar sinks/internal/arrowput sinks/internal/rowfile",
		"internal/** sinks sinks/internal/** pipeline/codec pipeline/codec/arrow pipeline/codec/column"},
	{"sinks/**", "internal/** sinks sinks/internal/** pipeline/codec/column"},
	{"pipeline/codec/arrow", "pipeline/codec pipeline/codec/column"},
	{"pipeline/codec/**",
		"pipeline/codec pipeline/codec/avro pipeline/codec/column pipeline/codec/json pipeline/codec/protobuf pipeline/codec/xml pipeline/codec/internal/**"},
	{"pipeline/internal/intake",
		"pipeline/lane pipeline/dedup pipeline/schema/** pipeline/tables/** pipeline/codec/** pipeline/tracing pipeline/internal/diagnosis pipeline/internal/misfits pipeline/internal/migration pipeline/internal/sourcestore internal/** dedupset sources sinks sinks/raw"},
	{"pipeline/**", "pipeline/** internal/** lease dedupset sources sinks sinks/raw sinks/fileranges"},
	{"cmd/twgd/internal/exit", ""},
	{"cmd/twgd/internal/nodeconfig", "cmd/twgd/internal/exit " + libraries},
	{"cmd/twgd/internal/node cmd/twgd/internal/starter", "cmd/twgd/internal/exit cmd/twgd/internal/nodeconfig cmd/twgd/internal/rollout cmd/twgd/internal/migrate/** " + libraries},
	{"cmd/twgd/internal/cli cmd/twgd/internal/lambda cmd/twgd/internal/rehearsal", "cmd/twgd/internal/** " + libraries},
	{"cmd/twgd/internal/**", "cmd/twgd/internal/migrate/** " + libraries},
	{"cmd/twgd cmd/twgd/app", "cmd/twgd/** " + libraries},
}

// matches tells whether one of the patterns names the package. "a/**" is a and all packages below it.
func matches(patterns, name string) bool {
	for p := range strings.FieldsSeq(patterns) {
		if below, ok := strings.CutSuffix(p, "/**"); ok && (name == below || strings.HasPrefix(name, below+"/")) || p == name {
			return true
		}
	}
	return false
}

// forTests tells whether a package belongs to the tests: below test, or a suite such as sinks/sinktest.
func forTests(name string) bool {
	return strings.HasPrefix(name, "test/") || strings.HasSuffix(name, "test")
}

// TestImports checks what each package of the program needs, directly or through others.
func TestImports(t *testing.T) {
	list := exec.Command("go", "list", "-f", `{{.ImportPath}} {{join .Deps " "}}`, "./...")
	list.Dir = "../.."
	out, err := list.Output()
	if err != nil {
		t.Fatal("go list: ", err)
	}
	seen := map[int]bool{}
	for line := range strings.Lines(string(out)) {
		fields := strings.Fields(line)
		name := strings.TrimPrefix(fields[0], module+"/")
		if forTests(name) {
			continue
		}
		found := false
		for i, r := range rules {
			if !matches(r.packages, name) {
				continue
			}
			seen[i], found = true, true
			for _, dep := range fields[1:] {
				dep, ours := strings.CutPrefix(dep, module+"/")
				if ours && (forTests(dep) || !matches(r.allowed, dep)) {
					t.Errorf("%s needs %s, which its rule does not allow", name, dep)
				}
			}
			break
		}
		if !found {
			t.Errorf("no rule says what %s may import", name)
		}
	}
	for i, r := range rules {
		if !seen[i] {
			t.Errorf("a rule names packages that do not exist: %v", r.packages)
		}
	}
}

// The node runs inside other programs, so flags and commands stay in one package.
func TestOnlyTheCommandLineImportsCobra(t *testing.T) {
	list := exec.Command("go", "list", "-f", `{{range .Imports}}{{if eq . "github.com/spf13/cobra"}}{{$.ImportPath}}{{end}}{{end}}`, "./...")
	list.Dir = "../.."
	out, err := list.Output()
	if err != nil {
		t.Fatal("go list: ", err)
	}
	if got, want := strings.TrimSpace(string(out)), module+"/cmd/twgd/internal/cli"; got != want {
		t.Errorf("cobra is imported by\n%s\nwant only %s", got, want)
	}
}
