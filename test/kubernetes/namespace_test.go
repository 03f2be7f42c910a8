//go:build e2e

package kubernetes

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

// namespace runs kubectl and helm in one Kubernetes namespace, which admits only restricted pods.
type namespace struct {
	*testing.T
	kubeconfig string
}

func newNamespace(t *testing.T, name string) namespace {
	t.Helper()
	n := namespace{t, filepath.Join(t.TempDir(), "config")}
	config, err := os.ReadFile(os.Getenv("KUBECONFIG"))
	harness.Must(t, err)
	harness.Must(t, os.WriteFile(n.kubeconfig, config, 0o600))
	n.run("kubectl config set-context --current --namespace " + name)
	n.run("kubectl create namespace " + name)
	n.run("kubectl label namespace " + name + " pod-security.kubernetes.io/enforce=restricted")
	return n
}

// try runs shell commands and returns their standard output. The error includes both outputs.
func (n namespace) try(command string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command("/bin/sh", "-ec", command)
	cmd.Env, cmd.Stderr = append(os.Environ(), "KUBECONFIG="+n.kubeconfig), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", command, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func (n namespace) run(command string) string {
	n.Helper()
	out, err := n.try(command)
	harness.Must(n, err)
	return out
}

// refused runs a command that must fail with a message that contains want, and returns the message.
func (n namespace) refused(command, want string) string {
	n.Helper()
	_, err := n.try(command)
	message := strings.TrimPrefix(fmt.Sprint(err), command)
	if err == nil || !strings.Contains(message, want) {
		n.Fatalf("got %v, want an error with %q", err, want)
	}
	return message
}

// list returns a field of each of the objects, such as ".metadata.name" of "pods".
func (n namespace) list(objects, field string) []string {
	n.Helper()
	return strings.Fields(n.run("kubectl get " + objects + " -o 'jsonpath={.items[*]" + field + "}'"))
}

// await repeats check until it succeeds.
func (n namespace) await(check func() error) {
	n.Helper()
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(time.Second) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			n.Fatalf("timed out: %v", err)
		}
	}
}

// awaitOutput repeats a command until its output contains all the texts, whatever its exit code.
func (n namespace) awaitOutput(command string, texts ...string) {
	n.Helper()
	n.await(func() error {
		out, err := n.try(command)
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return fmt.Errorf("%s does not print %q (error: %v):\n%s", command, text, err, out)
			}
		}
		return nil
	})
}

func (n namespace) awaitCount(objects string, want int) {
	n.Helper()
	n.await(func() error {
		if names := n.list(objects, ".metadata.name"); len(names) != want {
			return fmt.Errorf("the %s are %v, want %d", objects, names, want)
		}
		return nil
	})
}

// reportFailure logs the state of the release, and saves the pods' logs beside the cluster's.
func (n namespace) reportFailure() {
	if n.Failed() {
		n.Log(n.try(`cp -r /var/log/pods "$` + envWork + `/log"; kubectl get pods,pvc -o wide
			kubectl get events --field-selector type=Warning; ` + twgd("status")))
	}
}

// twgd returns the command line for a command in the first pod.
func twgd(command string) string {
	return "kubectl exec twgd-0 -- twgd " + command + " -c /etc/twgd/conf.d"
}
