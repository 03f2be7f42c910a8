package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
)

const (
	allFields = "select * from orders"
	hashEmail = "select * replace (md5(email) as email) from orders"
)

func hashedAddress(id int) string { return hashed(address(id)) }

func TestAMaskReachesRowsOlderThanRaw_Slow(t *testing.T) { forEachKind(t, lakeKinds, maskOldRows) }

func maskOldRows(t *testing.T, kind sinkKind) {
	l := newLabOf(t, kind)
	l.columns = "id: bigint"
	l.load("", `"email":null`, `"email":{"home":"misfit@example.com"},"note":"stays"`, `"email":"p3@example.com","EMAIL":"twin@example.com"`)
	l.expire()
	l.columns += ", email: text"
	l.says(exit.Done, "apply --yes") // the misfit stays in _extra
	old := l.firstInRaw()
	l.query = "select * replace (md5(coalesce(email, 'none')) as email) from orders"
	l.says(exit.Refused, "apply --yes", "to mask them, add --allow-loss", fmt.Sprintf("column email: %d values of those rows would change", old))
	l.endsWith("apply --yes --allow-loss", "Applied.")
	l.has("email", func(id int) string {
		if id == 1 || id == 2 {
			return hashed("none")
		}
		return hashedAddress(id)
	})
	l.has("_extra", func(id int) string { return map[int]string{2: `{"note":"stays"}`}[id] })
	l.isSettled()
	l.says(exit.Done, "audit --values")

	l.query = "select * replace (sha256(email::bytea) as email) from orders"
	l.says(exit.Refused, "apply --yes --allow-loss", "an earlier query has computed column email", "add --partial")
}

func TestAMaskMayChangeTheTypeAndFail_Slow(t *testing.T) { forEachKind(t, lakeKinds, maskToNumber) }

func maskToNumber(t *testing.T, kind sinkKind) {
	l := newLabOf(t, kind)
	l.load("", `"email":"nobody@example.com"`)
	l.expire()
	l.query = "select * replace (1000 + substr(split_part(email, '@', 1), 2)::bigint as email) from orders"
	l.says(exit.Done, "apply --yes --allow-loss", "column email: 1 value of those rows would become null")
	l.has("email", func(id int) string {
		if id == 1 {
			return ""
		}
		return fmt.Sprint(1000 + id)
	})
	l.has("_extra", func(int) string { return "" })
	l.says(exit.Done, "audit --values")
}

func TestAPartialMaskIsCountedAndCanBeCompleted_Slow(t *testing.T) {
	forEachKind(t, lakeKinds, completePartialMask)
}

func completePartialMask(t *testing.T, kind sinkKind) {
	l := newLabOf(t, kind)
	l.load("", "", "")
	l.expire()
	old := l.firstInRaw()
	left := func(n int) string {
		return fmt.Sprintf("sink db: %d rows older than raw keep their old values in column email", n)
	}
	l.query = hashEmail
	l.endsWith("plan --partial", "orders: "+left(old))
	l.endsWith("apply --yes --partial --allow-loss", "orders: "+left(old))
	l.has("email", func(id int) string {
		if id < old {
			return address(id)
		}
		return hashedAddress(id)
	})

	l.says(exit.Done, "forget --yes --no-wait --where email="+address(1))
	l.says(exit.Done, "run --once")
	l.says(exit.Done, "forget --where email="+address(0), "db 1")
	l.says(exit.Done, "plan --check", "note: "+left(old-1)+"; to mask them, run `twgd apply --allow-loss`")

	l.expire() // rows that have the mask are now older than raw too
	l.endsWith("apply --yes --allow-loss", "Applied.")
	l.has("email", func(id int) string {
		if id == 1 {
			return ""
		}
		return hashedAddress(id)
	})
	l.isSettled()
	l.says(exit.Done, "audit --values")
}

func TestRowsThatANodeHasMaskedAreNotMaskedAgain_Slow(t *testing.T) {
	forEachKind(t, lakeKinds, maskAfterNode)
}

func maskAfterNode(t *testing.T, kind sinkKind) {
	l := newLabOf(t, kind)
	l.query = allFields
	l.load("", "")
	l.query = hashEmail
	l.load("", "")
	l.expire()
	l.says(exit.Done, "apply --yes --allow-loss", "the stored values of 2 rows older than raw are masked")
	l.has("email", hashedAddress)
}

func TestARestoredRawStoreDoesNotRepeatAMask_Slow(t *testing.T) {
	forEachKind(t, lakeKinds, maskAfterRestore)
}

func maskAfterRestore(t *testing.T, kind sinkKind) {
	l := newLabOf(t, kind)
	l.load("", "")
	l.expire()
	backup := storetest.NewFaultBucket()
	for _, key := range l.buckets["raw"].Keys() {
		backup.Put(key, l.buckets["raw"].Get(key))
	}
	l.query = hashEmail
	l.says(exit.Done, "apply --yes --allow-loss")
	l.buckets["raw"] = backup
	l.says(exit.Done, "apply --yes --allow-loss", "from was added")
	l.has("email", hashedAddress)
}

func TestHarmlessEditsNeedNoFlagAndLeaveNoNote_Slow(t *testing.T) {
	forEachKind(t, lakeKinds, editHarmlessly)
}

func editHarmlessly(t *testing.T, kind sinkKind) {
	l := newLabOf(t, kind)
	l.load(`"email":"p0@example.com","coupon":"A","other":1`, `"email":"p1@example.com","coupon":{"a":1}`, "")
	l.expire()
	l.query = allFields
	l.endsWith("apply --yes", "Applied.")
	l.query = "SELECT *  -- all fields\n  FROM orders"
	l.isSettled()
	l.load("")
	l.isSettled()

	l.query = "select * from orders where id > 100"
	l.says(exit.Refused, "apply --yes --allow-loss", "add --partial")
	l.endsWith("apply --yes --partial --allow-loss", fmt.Sprintf("orders: sink db: %d rows older than raw do not follow the edit", l.firstInRaw()))
	l.says(exit.Done, "plan --check", "rows older than raw do not follow an earlier edit")
	l.query = "select * /* in a third spelling */ from orders"
	l.says(exit.Refused, "run --once", "an apply has replaced the query")
	l.endsWith("apply --yes", "Applied.")
	l.has("email", address)
	l.isSettled()

	l.columns += ", coupon: text"
	l.says(exit.Done, "apply --yes", "rows older than raw get the values of column coupon from _extra", "No data will be lost")
	l.has("coupon", func(id int) string { return map[int]string{0: "A"}[id] })
	l.has("_extra", func(id int) string { return map[int]string{0: `{"other":1}`, 1: `{"coupon":{"a":1}}`}[id] })
	l.isSettled()
	l.says(exit.Done, "audit --values")
}

// The declaration is new, but the rows have the values in a column, so they need no _extra to be filled from.
func TestDeclaringAnInferredColumnRetypesOldRowsUnderAnotherName_Slow(t *testing.T) {
	forEachKind(t, lakeKinds, func(t *testing.T, kind sinkKind) {
		l := newLabOf(t, kind)
		l.others = "infer"
		l.query = "select * rename (qty as amount) from orders"
		l.load(`"qty":"3"`, `"qty":"12"`)
		l.expire()
		l.columns += ", qty: bigint"
		out := l.says(exit.Done, "apply --yes", "rows older than raw get the new type from their stored values")
		if strings.Contains(out, "from _extra") {
			t.Errorf("the plan promises values from _extra:\n%s", out)
		}
		l.has("amount", func(id int) string { return map[int]string{0: "3", 1: "12"}[id] })
		l.isSettled()
	})
}

// A declared column accepts other values than an inferred one, so even the same type can change rows.
func TestDeclaringTheInferredTypeMovesMisfitsIntoTheColumn_Slow(t *testing.T) {
	t.Parallel()
	l := newLabOf(t, deltaSink)
	l.others = "infer"
	l.load(`"paid":false`)
	l.load(`"paid":"yes"`)
	l.has("paid", func(id int) string { return map[int]string{0: "false"}[id] })
	l.columns += ", paid: boolean"
	l.says(exit.Done, "plan --new-rows-only", "only new rows follow the edit")
	l.says(exit.Done, "apply --yes", "column paid: 1 value would change")
	l.has("paid", func(id int) string { return map[int]string{0: "false", 1: "true"}[id] })
	l.isSettled()
}

func TestCodesInOldRowsBecomeNumbersOnlyWithAFlag_Slow(t *testing.T) {
	forEachKind(t, lakeKinds, retypeCodes)
}

func retypeCodes(t *testing.T, kind sinkKind) {
	l := newLabOf(t, kind)
	l.columns = "id: bigint, zip: text, qty: text"
	l.load(`"zip":"0171","qty":"0"`, `"zip":"70174","qty":"12"`)
	l.expire()
	l.columns = "id: bigint, zip: text, qty: bigint"
	l.says(exit.Done, "apply --yes", "do not keep the spelling of a converted text", "as the warnings above explain")
	l.columns = "id: bigint, zip: bigint, qty: bigint"
	l.options = "column_options: {zip: {codes_as_numbers: true}}, " // as with Kafka; by default, the files source moves a code to _extra
	l.says(exit.Refused, "apply --yes", `1 of 2 sampled values of column "zip" begin with a zero`, "--allow-loss retypes it anyway")
	l.has("zip", func(id int) string { return map[int]string{0: "0171", 1: "70174"}[id] })
	l.says(exit.Done, "apply --yes --allow-loss")
	l.has("zip", func(id int) string { return map[int]string{0: "171", 1: "70174"}[id] })
}

func TestANewColumnIsMaskedInASecondApply_Slow(t *testing.T) {
	forEachKind(t, lakeKinds, declareAndMask)
}

func declareAndMask(t *testing.T, kind sinkKind) {
	l := newLabOf(t, kind)
	l.columns = "id: bigint"
	l.load("", "")
	l.expire()
	l.columns += ", email: text"
	l.query = hashEmail
	l.says(exit.Refused, "apply --yes --allow-loss", "still in _extra; apply the declaration alone, and then the query")
	l.query = ""
	l.endsWith("apply --yes", "Applied.")
	l.query = hashEmail
	l.endsWith("apply --yes --allow-loss", "Applied.")
	l.has("email", hashedAddress)
	l.has("_extra", func(int) string { return "" })
}

func TestAMaskIsRefusedWithItsCause_Slow(t *testing.T) {
	t.Parallel()
	for cause, sink := range map[string]string{
		"a files sink cannot record which of its rows are masked": `files: {to: "s3://bucket/db", format: ndjson, rows: typed}`,
		"the sink is a replica":                                   `delta: {to: "s3://bucket/db", keep: latest, key: [id], key_from: value, deletes: ignore}`,
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			l := newLabOf(t, func(*testing.T) string { return sink })
			l.load("", "")
			l.expire()
			l.query = hashEmail
			l.says(exit.Refused, "apply --yes --allow-loss", cause, "add --partial")
			l.endsWith("apply --yes --partial", fmt.Sprintf("orders: sink db: %d rows older than raw keep their old values in column email", l.firstInRaw()))
		})
	}
}

func isNull(int) string { return "" }

func TestARemovedColumnLosesItsValuesInRowsOlderThanRaw_Slow(t *testing.T) {
	forEachKind(t, lakeKinds, removeOldValues)
}

func removeOldValues(t *testing.T, kind sinkKind) {
	l := newLabOf(t, kind)
	l.columns += ", tags: list<text>, qty: bigint"
	l.load(`"email":"p0@example.com","tags":["a"],"qty":7`, `"email":"p1@example.com","EMAIL":"twin@example.com","card":"4111","note":"stays"`)
	l.expire()
	l.query = `select * except (email, tags, "card") from orders`
	l.says(exit.Refused, "apply --yes", "to mask them, add --allow-loss", "permanently lose their original values in columns _extra, email, tags")
	l.endsWith("apply --yes --allow-loss", "Applied.")
	l.has("email", isNull)
	l.has("tags", isNull)
	l.has("qty", func(id int) string { return map[int]string{0: "7"}[id] })
	l.has("_extra", func(id int) string { return map[int]string{1: `{"note":"stays"}`}[id] })
	l.isSettled()

	l.query = "select id from orders"
	l.endsWith("apply --yes --allow-loss", "Applied.")
	l.load("")
	l.has("qty", isNull)
	l.has("_extra", isNull)
	l.has("id", func(id int) string { return fmt.Sprint(id) })
	l.isSettled()
	l.says(exit.Done, "audit --values")
}

func TestAConstantReplacesAnEarlierMaskInRowsOlderThanRaw_Slow(t *testing.T) {
	forEachKind(t, lakeKinds, nullEarlierMask)
}

func nullEarlierMask(t *testing.T, kind sinkKind) {
	l := newLabOf(t, kind)
	l.query = hashEmail
	l.load("", "")
	l.expire()
	for _, edit := range []struct{ constant, stored string }{{"'hidden'", "hidden"}, {"null", ""}} {
		l.query = "select * replace (" + edit.constant + " as email) from orders"
		l.says(exit.Refused, "apply --yes", "to mask them, add --allow-loss")
		l.endsWith("apply --yes --allow-loss", "Applied.")
		l.has("email", func(int) string { return edit.stored })
		l.has("_extra", isNull)
		l.isSettled()
		l.says(exit.Done, "audit --values")
	}
}

func maskOfTopic(topic, name string) string {
	return fmt.Sprintf(`case when __kafka_topic in ('%s', 'leads') then md5("%[2]s") else "%[2]s" end as "%[2]s"`, topic, name)
}

func TestAMaskForOneTopicReachesRowsOlderThanRaw_Slow(t *testing.T) {
	forEachKind(t, lakeKinds, maskOneTopic)
}

func maskOneTopic(t *testing.T, kind sinkKind) {
	l := newLabOf(t, kind)
	l.load("", "")
	l.expire()
	l.query = "select * replace (" + maskOfTopic("orders", "email") + ") from orders"
	l.endsWith("apply --yes --allow-loss", "Applied.")
	l.has("email", hashedAddress)
	l.isSettled()
	l.says(exit.Done, "audit --values")
}

func TestAMaskForAnotherTopicLeavesTheValues_Slow(t *testing.T) {
	forEachKind(t, lakeKinds, maskOtherTopic)
}

// The topic has one of the masked fields, and gets an empty column for the other.
func maskOtherTopic(t *testing.T, kind sinkKind) {
	l := newLabOf(t, kind)
	l.others = "infer"
	l.load("", "")
	l.expire()
	l.query = "select * replace (" + maskOfTopic("users", "email") + ", " + maskOfTopic("users", "phone") + ") from orders"
	l.endsWith("apply --yes --allow-loss", "Applied.")
	l.load("")
	l.has("email", address)
	l.has("phone", isNull)
	l.isSettled()
	l.says(exit.Done, "audit --values")
}
