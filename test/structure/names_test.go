package structure

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

var (
	// caseID matches a reference to a numbered list, such as K12, Trap03 or FaultKafka5.
	caseID = regexp.MustCompile(`[A-Z]\d|(Case|Trap|Issue|Fault([A-Z][a-z]+)?)_?\d`)
	// technicalTerm matches names that look like a case id. Extend it when a test needs another one.
	technicalTerm = regexp.MustCompile(`S3|V\d|MQ\d|UTF\d|SHA\d|CRC\d|MD5|EC2|HTTP\d|TLS\d|X509`)
)

func hasCaseID(name string) bool {
	return caseID.MatchString(technicalTerm.ReplaceAllString(name, "-"))
}

func TestNoTestIsNamedAfterACaseID(t *testing.T) {
	out, err := exec.Command("git", "-C", "../..", "grep", "--untracked", "-oE", "^func (Test|Fuzz|Benchmark)[A-Za-z0-9_]+", "--", "*_test.go").Output()
	if err != nil {
		t.Fatal("listing the tests: ", err)
	}
	for line := range strings.Lines(string(out)) {
		file, name, _ := strings.Cut(strings.TrimSpace(line), ":func ")
		if hasCaseID(name) {
			t.Errorf("%s: %s contains a case id; name it after the behavior that it checks, or extend technicalTerm", file, name)
		}
	}
}

func TestCaseIDsAreRecognized(t *testing.T) {
	for name, want := range map[string]bool{
		"TestCaseD08D10":           true,
		"TestK12ForeignCluster":    true,
		"TestRetryI1":              true,
		"TestTrap03Demotion":       true,
		"TestFaultKafka5":          true,
		"TestS3FaultN9":            true,
		"TestParquetOnS3":          false,
		"TestSigV4":                false,
		"TestFormat1IsConverted":   false,
		"TestRabbitMQ4Redelivered": false,
	} {
		if got := hasCaseID(name); got != want {
			t.Errorf("hasCaseID(%q) = %v, want %v", name, got, want)
		}
	}
}
