//go:build e2e

package kubernetes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/harness"
)

// TestReleaseDeliversEachRecordOnce operates four streams with helm and kubectl delete. Only resizing
// needs another command, and kubectl exec only reads and applies.
func TestReleaseDeliversEachRecordOnce(t *testing.T) {
	r := newRelease(t)
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"install " + lastRelease, r.installReleased},
		{"upgrade", r.upgradeToCurrent},
		{"scale to 1", func() { r.scale(1) }},
		{"scale to 3", func() { r.scale(3) }},
		{"edit a query", r.editQuery},
		{"deploy a typo", r.deployTypo},
		{"rotate a secret", r.refusingNothing(r.rotateSecret)},
		{"apply a mask", r.refusingNothing(r.applyMask)},
		{"apply a type", r.refusingNothing(r.applyType)},
		{"kill the pod of an apply", r.killApply},
		{"scale to 5", func() { r.scale(5); r.sendMalformed() }},
		{"scale back to 3", func() { r.scale(3) }},
		{"scale to 0 and 1", r.resumeWithOne},
		{"scale to 3 again", func() { r.scale(3) }},
		{"lose a volume", r.loseVolume},
		{"restore after losing two volumes", r.restore},
		{"resize the volumes", r.resize},
	} {
		began := time.Now()
		step.run()
		ran := time.Since(began)
		r.awaitProgress()
		r.checkNoCrashes()
		t.Logf("%s: %.0f s, delivered after %.0f s", step.name, ran.Seconds(), time.Since(began).Seconds())
	}
	r.stop()
	r.awaitDelivery()
	r.run("helm uninstall twgd")
	r.awaitCount(nodePods, 0)
	r.awaitCount("pvc", 5)
	r.awaitDelivery()
	r.checkValues()
}

func (r *release) installReleased() {
	r.run("helm install secrets testdata/secrets --set dsn=" + r.dsn("first"))
	r.run("helm install twgd testdata/twgd-" + lastRelease + ".tgz --wait -f " + r.writeValues(r.T))
	r.awaitOutput("kubectl exec twgd-0 -- twgd version", lastRelease)
	r.awaitHealthy()
}

func (r *release) upgradeToCurrent() {
	r.run(upgrade + "--set sharedQuarantine=true")
	r.checkListening()
	if version := r.run("kubectl exec twgd-0 -- twgd version"); strings.Contains(version, lastRelease) {
		r.Fatalf("the pod still runs %s", version)
	}
	r.awaitHealthy()
}

// checkListening checks the newest pod, which Helm has just seen to be ready.
func (r *release) checkListening() {
	addresses := r.list(nodePods+" --sort-by .metadata.creationTimestamp", ".status.podIP")
	response, err := podClient.Head("http://" + addresses[len(addresses)-1] + ":8080/")
	harness.Must(r, err)
	response.Body.Close()
}

func (r *release) scale(replicas int) {
	check := r.sameContainers()
	r.run(fmt.Sprint(upgrade, "--set replicas=", replicas))
	r.awaitCount(nodePods, replicas)
	if replicas >= 3 {
		r.checkListening()
		r.awaitHealthy()
	}
	check()
}

func (r *release) editQuery() {
	check := r.sameContainers()
	r.clearUntil = slices.Max(r.feeds["orders"].acknowledged())
	r.awaitDelivery()
	r.run(upgrade + `--set-json 'streams.orders.tables=[{"name": "clean", "sql": "select id, md5(email) as email from orders"}]'`)
	// A partition follows its owner's query, and may move while the nodes reload.
	r.await(func() error {
		return r.expect(0, "select count(*) from (select * from orders order by id desc limit 120) newest where email like '%@%'")
	})
	r.maskedAfter = r.feeds["orders"].last.Load()
	check()
}

func (r *release) deployTypo() {
	const files = "kubectl get configmap twgd -o 'jsonpath={.data}'"
	before := r.run(files)
	r.refused(upgrade+"--set streams.orders.decode.value.formt=json", "twgd-validate")
	r.awaitOutput("kubectl logs job/twgd-validate", "formt")
	if after := r.run(files); after != before {
		r.Fatalf("the failed upgrade changed the configuration to %s", after)
	}
}

// trackWriters makes PostgreSQL record who inserts orders. Until the address in %s has done so,
// inserts are slow, so that the backlog outlasts the delivery of a Secret to all pods.
const trackWriters = `create table writers (address inet, records bigint);
	create function track() returns trigger language plpgsql as $$ begin
		insert into public.writers select inet_client_addr(), count(*) from added having count(*) > 0;
		perform pg_sleep(3) where not exists (select from public.writers where address = '%s');
		return null;
	end $$;
	create trigger track after insert on orders referencing new table as added execute function track()`

// rotateSecret changes the password before the Secret. A recovery pod helps with the resulting backlog.
func (r *release) rotateSecret() {
	check := r.sameContainers()
	r.run(upgrade + "--set recovery.enabled=true")
	recovery := r.list(recoveryPods, ".status.podIP")[0]
	harness.Exec(r, r.pg.DSN(), "alter user twgd password 'second'")
	harness.Exec(r, r.pg.DSN(), "select pg_terminate_backend(pid) from pg_stat_activity where usename = 'twgd'")
	harness.Exec(r, r.pg.DSN(), fmt.Sprintf(trackWriters, recovery))
	harness.Must(r, r.feeds["orders"].write(60_000))
	r.awaitOutput(twgd("status"), "password authentication failed")
	r.run("helm upgrade secrets testdata/secrets --set dsn=" + r.dsn("second"))
	r.awaitDelivery()
	written := harness.Query[int64](r, r.pg.DSN(), "select coalesce(sum(records), 0)::bigint from writers where host(address) = $1", recovery)[0]
	r.Logf("the recovery pod wrote %d records", written)
	if written == 0 {
		r.Error("the recovery pod wrote none of the backlog")
	}
	harness.Exec(r, r.pg.DSN(), "drop trigger track on orders")
	check()
}

// sendMalformed gives the owner of each partition a record to quarantine.
func (r *release) sendMalformed() {
	for p := range int32(partitions) {
		harness.Must(r, r.producer.ProduceSync(r.Context(), &kgo.Record{Partition: p, Value: fmt.Append(nil, "malformed-", p)}).FirstErr())
	}
}

// resumeWithOne stops the nodes and then the recovery pod, and starts a single node.
func (r *release) resumeWithOne() {
	r.scale(0)
	r.run(upgrade + "--set recovery.enabled=false")
	r.awaitCount(recoveryPods, 0)
	r.scale(1)
	for p := range partitions {
		r.awaitOutput(twgd("quarantine cat --stream orders"), fmt.Sprint("malformed-", p))
	}
}

// loseVolume deletes a volume, and its pod without time for a handover. Kubernetes replaces both.
func (r *release) loseVolume() {
	const volume = "kubectl get pvc data-twgd-0 -o 'jsonpath={.spec.volumeName}'"
	lost := r.run(volume)
	r.run("kubectl delete pvc/data-twgd-0 pod/twgd-0 --grace-period=1")
	r.awaitHealthy()
	if r.run(volume) == lost {
		r.Fatal("the pod still has its volume")
	}
}

// restore loses two volumes while no node can hand its vote over, and follows the installation guide. Automatic
// restores are off, because pod 0 would load its final backup if DNS hid pod 1 for cluster.found_after.
func (r *release) restore() {
	r.scale(0)
	r.run("kubectl delete pvc data-twgd-0 data-twgd-2")
	r.run(upgrade + "--set replicas=3,cluster.config.backup.restore=never")
	r.awaitOutput("kubectl exec twgd-1 -- twgd status -c /etc/twgd/conf.d", "twgd restore")
	r.run(upgrade + "--set 'replicas=0,restore.node=twgd-1,restore.lost={twgd-0,twgd-2}'")
	r.awaitOutput("kubectl logs job/twgd-restore", "restoring from disk")
	r.run(upgrade + "--set replicas=3,restore.node=")
	r.awaitHealthy()
}

// resize follows the steps that a refused upgrade prints.
func (r *release) resize() {
	check := r.sameContainers()
	history := r.run("helm history twgd")
	r.refused(upgrade+"--set storage.size=1G", "volumes do not shrink")
	r.refused(upgrade+"--set storage.className=other", "storage.className cannot change")
	message := r.refused(upgrade+"--set storage.size=20Gi", "storage.size cannot change from 1536Mi to 20Gi")
	if got := r.run("helm history twgd"); got != history {
		r.Errorf("a refused upgrade changed the release:\n%s", got)
	}
	for line := range strings.Lines(message) {
		if strings.HasPrefix(line, "  kubectl ") {
			r.run(line)
		}
	}
	r.run(upgrade + "--set storage.size=20Gi")
	if sizes := r.list("pvc", ".spec.resources.requests.storage"); !slices.Equal(sizes[:3], []string{"20Gi", "20Gi", "20Gi"}) {
		r.Errorf("the claims request %v", sizes)
	}
	check()
}
