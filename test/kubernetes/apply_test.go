//go:build e2e

package kubernetes

import (
	"errors"
	"fmt"
	"strings"

	"github.com/stream-arrow/twgd/test/harness"
)

// The masks of the stream hooks, as expressions of twgd and of PostgreSQL.
const (
	firstMask  = "md5(%s)"
	secondMask = "upper(md5(%s))"
)

// refusingNothing adds to a step the check that no HTTP request fails. The sender never retries.
func (r *release) refusingNothing(step func()) func() {
	return func() {
		hooks := r.feeds["hooks"]
		failed, sent := len(hooks.failures()), hooks.last.Load()
		step()
		failures := hooks.failures()[failed:]
		r.Logf("%d of %d requests failed", len(failures), (hooks.last.Load()-sent)/(2*partitions))
		if len(failures) > 0 {
			r.Error(errors.Join(failures...))
		}
	}
}

// editHooks upgrades the release, and waits until all pods have the files.
func (r *release) editHooks(flag string) {
	r.run(upgrade + flag)
	r.await(func() error {
		plan, err := r.try(twgd("plan --stream hooks"))
		if err == nil && (!strings.Contains(plan, "~ sink db") || strings.Contains(plan, "before an apply")) {
			err = errors.New(plan)
		}
		return err
	})
}

func (r *release) editMask(mask string) {
	r.editHooks(`--set-json 'streams.hooks.tables=[{"name": "clean", "sql": "select id, ` + fmt.Sprintf(mask, "email") + ` as email, qty from hooks"}]'`)
}

func (r *release) checkMask(mask string) {
	harness.Must(r, r.expect(0, "select count(*) from hooks where email is distinct from "+fmt.Sprintf(mask, emailOfID)))
}

func (r *release) applyMask() {
	r.editMask(firstMask)
	r.run(twgd("apply --yes --stream hooks"))
	r.checkMask(firstMask)
}

func (r *release) applyType() {
	r.editHooks("--set streams.hooks.decode.value.columns.qty=text")
	r.run(twgd("apply --yes --stream hooks"))
	harness.Must(r, r.expect(0, "select count(*) from hooks where qty is distinct from id::text"))
}

// killApply deletes the pod of a command whose rewrite waits for a locked row. No further command changes anything.
func (r *release) killApply() {
	r.editMask(secondMask)
	lock := harness.Connect(r.T, r.pg.DSN())
	_, err := lock.Exec(r.Context(), "begin; select from hooks order by id limit 1 for update")
	harness.Must(r, err)
	ended := make(chan error, 1)
	go func() {
		_, err := r.try("kubectl exec twgd-1 -- twgd apply --yes --stream hooks -c /etc/twgd/conf.d")
		ended <- err
	}()
	r.await(func() error {
		return r.expect(1, "select least(count(*), 1) from pg_stat_activity where $1 = any(pg_blocking_pids(pid))", int(lock.PgConn().PID()))
	})
	r.run("kubectl delete pod twgd-1 --grace-period=1")
	if <-ended == nil {
		r.Fatal("the apply has ended before its pod")
	}
	_, err = lock.Exec(r.Context(), "rollback")
	harness.Must(r, err)
	r.await(func() error {
		_, err := r.try(twgd("plan --check --stream hooks"))
		return err
	})
	r.checkMask(secondMask)
	r.awaitHealthy()
}
