package tables

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/sinks"
)

func TestRecordedPlanFindsItsKeyByFingerprint(t *testing.T) {
	const first, second = "the first key, 0123", "the second key, 4567"
	bucket := storetest.NewFaultBucket()
	open := func(secrets ...SecretConfig) (*Graph, *plan) {
		t.Helper()
		g := New(Definitions{Stream: "s", Secrets: secrets, Tables: []Config{{Name: "t", SQL: "select hmac(n::text, secret('k'), 'sha256') as v from s"}}}, bucket, false)
		tap, err := g.Try(g.Tables[0])
		if err != nil {
			t.Fatal(err)
		}
		return g, tap.plan
	}
	g, recorded := open(SecretConfig{"k", first}, SecretConfig{"unused", second})
	if body, _ := recorded.stored.encode(); g.storePlan(t.Context(), recorded) != nil || strings.Contains(string(body), first) || strings.Contains(string(body), "unused") ||
		!strings.HasPrefix(string(body), `{"version":2,`) {
		t.Errorf("the plan is %s", body)
	}

	g, changed := open(SecretConfig{"k", second})
	if _, err := g.functionsOf(t.Context(), recorded.nodes[0]); changed.hash == recorded.hash || err == nil || sinks.KindOf(err) != sinks.Blocked {
		t.Errorf("another key gives the same plan, or the error %v", err)
	}
	g, _ = open(SecretConfig{"k", second}, SecretConfig{"earlier", first})
	if keys, err := g.secretsOf(recorded.nodes[0].storedTable); err != nil || keys["k"] != first {
		t.Errorf("the renamed key is not found: %v", err)
	}

	g, unloaded := open(SecretConfig{Name: "k"}) // as for a command that needs no secrets
	if _, _, err := g.compile(unloaded.nodes[0], offsetShape, false, nil); err == nil || g.storePlan(t.Context(), unloaded) == nil {
		t.Error("a plan without its key is compiled or stored")
	}
}
