package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestMaskingTheKeyOfAReplicaLeavesNoRowWithTheFormerKey_Slow(t *testing.T) {
	l := newMaskLab(t, "", "keep: latest, key: [email], key_from: value, deletes: ignore, ")
	l.expire(2, 10)
	l.write("b", person(3, 3, "a@x"), person(4, 4, "other@x"))
	l.ok("run", "--once")
	l.edited(l.file, "name: people, ", "name: people, from: hidden, ")
	l.says(exit.Refused, "--allow-loss", "apply", "--yes", "--partial")
	l.says(exit.Done, "the keys of the rows may change", "apply", "--yes", "--allow-loss")
	l.has("3 4", "people")
	l.ok("audit", "--values")

	l.edited(l.file, "as email)", "as email, k + 1 as k)")
	if out := l.ok("plan", "--new-rows-only"); strings.Contains(out, "all rows") {
		t.Errorf("the edit of another column counts as one of the key:\n%s", out)
	}
}

func TestAReplacementKeepsTheDeletesThatRawHasLost_Slow(t *testing.T) {
	l := newMaskLab(t, "from: hidden, ", "keep: latest, ")
	l.edited(l.file, "from orders", "from orders where id > 0")
	l.ok("apply", "--yes")
	l.replace("backup", "raw")
	l.write("b", person(0, 2, "deleted"))
	l.ok("run", "--once")
	l.must(os.Remove(l.dir + "/in/b.ndjson"))
	l.replace("raw", "backup")
	l.write("c", person(3, 3, "c@x"))
	l.ok("run", "--once")
	l.has("1 3", "people")
	l.edited(l.file, "k: bigint", "k: text")
	l.ok("apply", "--yes")
	l.has("1 3", "people")
}

func TestRepairOfADroppedReplicaWarnsOfItsOldRows_Slow(t *testing.T) {
	l := newMaskLab(t, "", replicaByK)
	l.expire(2, 10)
	l.must(os.RemoveAll(l.dir + "/people"))
	l.says(exit.Done, "rows older than raw cannot be written again", "plan")
}

func TestRepairOfAMaskedTableWarnsOfUnmaskedOldRows_Slow(t *testing.T) {
	l := newMaskLab(t, "", replicaByK)
	l.edited(l.file, "name: people, ", "name: people, from: hidden, ")
	l.ok("apply", "--yes")
	l.expire(2, 10)
	l.must(os.RemoveAll(l.dir + "/people"))
	l.says(exit.Done, "have their unmasked values again", "plan")
}

func TestRepairDoesNotWarnOfUnmaskedRowsUnlessAMaskWasAdded_Slow(t *testing.T) {
	t.Parallel()
	const filter = "select * from orders where id >= 0"
	const mask = "select * replace (md5(email) as email) from orders"
	for name, queries := range map[string][2]string{"an added filter": {"", filter}, "a mask from the start": {mask, mask}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLabOf(t, deltaSink)
			l.query = queries[0]
			l.load("")
			l.query = queries[1]
			l.says(exit.Done, "apply --yes")
			l.expire()
			delete(l.buckets, "db")
			if out := l.says(exit.Done, "plan", "rows older than raw cannot be written again"); strings.Contains(out, "unmasked") {
				t.Errorf("the plan is\n%s", out)
			}
		})
	}
}
