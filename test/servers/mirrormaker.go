package servers

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// mirrorMakerVersion is the one that mirrormaker.pom.xml pins.
const mirrorMakerVersion = "4.3.0"

//go:embed mirrormaker.pom.xml
var mirrorMakerPom []byte

func installMirrorMaker(ctx context.Context) (lib string, err error) {
	return installJars(ctx, "MirrorMaker", "mirrormaker-"+mirrorMakerVersion, mirrorMakerPom)
}

const mirrorMakerSettings = `clusters=old,new
old.bootstrap.servers=%s
new.bootstrap.servers=%s
old->new.enabled=true
topics=%s
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
sync.group.offsets.enabled=true
sync.group.offsets.interval.seconds=1
emit.checkpoints.interval.seconds=1
refresh.groups.interval.seconds=1
emit.heartbeats.enabled=false
sync.topic.acls.enabled=false
offset-syncs.topic.location=target
replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
offset-syncs.topic.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
config.storage.replication.factor=1
offset.storage.partitions=1
status.storage.partitions=1
new.plugin.discovery=service_load
`

// RunMirrorMaker runs MirrorMaker 2 until ctx ends. It copies a topic under the same name, and translates the offsets of its groups.
func RunMirrorMaker(ctx context.Context, from, to []string, topic string) error {
	lib, err := installMirrorMaker(ctx)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "twgd-mirror-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	settings := filepath.Join(dir, "mm2.properties")
	if err := os.WriteFile(settings, fmt.Appendf(nil, mirrorMakerSettings, strings.Join(from, ","), strings.Join(to, ","), topic), 0o600); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx512m", "-cp", lib+"/*",
		"org.apache.kafka.connect.mirror.MirrorMaker", settings, "--clusters", "new")
	cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if out, err := cmd.CombinedOutput(); ctx.Err() == nil {
		return fmt.Errorf("the mirror has exited: %v\n%s", err, out)
	}
	return nil
}
