//go:build e2e

package mysql

import "testing"

func (r *replica) loadAndRepair(t *testing.T) {
	_, a := r.shell(t, "twgd run --once --strict")
	_, b := r.shell(t, "twgd audit --values --strict")
	t.Log(a, b)
}
