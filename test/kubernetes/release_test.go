//go:build e2e

package kubernetes

import (
	"fmt"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/test/harness"
)

const (
	nodePods     = "pods -l app.kubernetes.io/component=node"
	recoveryPods = "pods -l app.kubernetes.io/component=recovery"

	upgrade = "helm upgrade twgd " + chart + " --reuse-values --wait "
)

// release is an installation of the chart under load. The methods in this file check it.
type release struct {
	namespace
	backends
	*load
	db *pgx.Conn

	// Orders up to clearUntil were stored before the query was edited, and those after maskedAfter
	// were sent after the edit took effect.
	clearUntil, maskedAfter int64
}

func newRelease(t *testing.T) *release {
	r := &release{namespace: newNamespace(t, "shop"), backends: startBackends(t)}
	r.importImages()
	r.load, r.db = startLoad(t, r.backends), harness.Connect(t, r.pg.DSN())
	t.Cleanup(r.reportFailure)
	return r
}

// expect checks the number that a query returns.
func (r *release) expect(want int, query string, args ...any) error {
	var got int
	if err := r.db.QueryRow(r.Context(), query, args...).Scan(&got); err != nil {
		return fmt.Errorf("%s: %w", query, err)
	}
	if got != want {
		return fmt.Errorf("%s: got %d, want %d", query, got, want)
	}
	return nil
}

// awaitProgress waits until every stream has delivered new records, and all earlier ones.
func (r *release) awaitProgress() {
	r.Helper()
	for _, f := range r.feeds {
		r.await(func() error { return f.write(2 * partitions) })
	}
	r.awaitDelivery()
}

// awaitDelivery waits until each record that is acknowledged by now is in its table, once.
func (r *release) awaitDelivery() {
	r.Helper()
	acknowledged := map[string][]int64{}
	for table, f := range r.feeds {
		acknowledged[table] = f.acknowledged()
	}
	for table, ids := range acknowledged {
		r.await(func() error {
			return r.expect(0, "select count(*) from (select unnest($1::bigint[]) except select id from "+table+") missing", ids)
		})
		harness.Must(r, r.expect(0, "select count(*) - count(distinct id) from "+table))
	}
}

// awaitHealthy waits until the cluster has three running voters.
func (r *release) awaitHealthy() {
	r.Helper()
	r.awaitOutput(twgd("members"), "cluster twgd: ok", "voters 3,")
}

// sameContainers returns a check that the remaining nodes have not been restarted or replaced.
func (r *release) sameContainers() func() {
	const field = ".status.containerStatuses[*].containerID"
	before := r.list(nodePods, field)
	return func() {
		r.Helper()
		after := r.list(nodePods, field)
		common := min(len(before), len(after))
		if !slices.Equal(before[:common], after[:common]) {
			r.Errorf("the containers changed from %v to %v", before, after)
		}
	}
}

func (r *release) checkNoCrashes() {
	r.Helper()
	counts := r.list("pods", ".status.containerStatuses[*].restartCount")
	if slices.ContainsFunc(counts, func(count string) bool { return count != "0" }) {
		r.Fatalf("the pods were restarted %v times", counts)
	}
}

func (r *release) checkValues() {
	for table, f := range r.feeds {
		correct := "email = " + emailOfID
		if table == "orders" {
			correct = fmt.Sprintf("id <= %d and %s or id > %d and email = md5%s", r.maskedAfter, correct, r.clearUntil, emailOfID)
		}
		if table == "hooks" {
			correct = "qty = id::text and email = " + fmt.Sprintf(secondMask, emailOfID)
		}
		harness.Must(r, r.expect(0, "select count(*) from "+table+" where id not between 1 and $1 or ("+correct+") is not true", f.last.Load()))
		r.Logf("%s: %d of %d records were acknowledged", table, len(f.acknowledged()), f.last.Load())
	}
}
