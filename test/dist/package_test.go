//go:build e2e

package dist

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// manager is how a package is installed into another root, and removed with everything.
type manager struct {
	name, file string
	install    func(root, file string) []string
	remove     func(root string) []string
}

var managers = []manager{
	{"deb", "twgd_*_amd64.deb",
		func(root, file string) []string { return []string{"dpkg", "--root=" + root, "--install", file} },
		func(root string) []string { return []string{"dpkg", "--root=" + root, "--purge", "twgd"} }},
	// This machine's packages are not in rpm's database, so it cannot know that useradd is there.
	{"rpm", "twgd-*.x86_64.rpm",
		func(root, file string) []string {
			return []string{"rpm", "--root=" + root, "--install", "--nodeps", file}
		},
		func(root string) []string { return []string{"rpm", "--root=" + root, "--erase", "twgd"} }},
}

// TestPackages installs each package into a copy of this machine's file system, in which no systemd
// runs, checks what is there, and removes it.
func TestPackages(t *testing.T) {
	for _, m := range managers {
		t.Run(m.name, func(t *testing.T) {
			r := newRoot(t)
			r.must(m.install(r.path(), file(t, m.file))...)
			checkInstalled(t, r)
			r.must(m.remove(r.path())...)
			if left := r.left(); len(left) > 0 {
				t.Errorf("the package has left %v", left)
			}
		})
	}
}

func checkInstalled(t *testing.T, r root) {
	t.Helper()
	for name, want := range map[string]string{
		"/usr/bin/twgd":                            "root root 755",
		"/usr/lib/systemd/system/twgd.service":     "root root 644",
		"/etc/twgd/conf.d/twgd.yaml":               "root twgd 640",
		"/var/lib/twgd":                            "twgd twgd 750",
		"/usr/share/doc/twgd/CHANGELOG.md":         "root root 644",
		"/usr/share/doc/twgd/THIRD-PARTY-LICENCES": "root root 644",
	} {
		if got := strings.TrimSpace(r.inside("stat", "--format=%U %G %a", name)); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
	// The service runs with this user and this configuration.
	r.inside("setpriv", "--reuid=twgd", "--regid=twgd", "--clear-groups", "twgd", "validate", "-c", "/etc/twgd/conf.d")
	checkUnit(t, r)
}

// checkUnit lets systemd judge the unit where its program is installed.
func checkUnit(t *testing.T, r root) {
	t.Helper()
	if out := r.inside("systemd-analyze", "verify", "--man=no", "/usr/lib/systemd/system/twgd.service"); strings.Contains(out, "twgd") {
		t.Errorf("systemd-analyze verify: %s", out)
	}
	out := r.inside("systemd-analyze", "security", "--offline=yes", "--threshold=20", "--no-pager", "/usr/lib/systemd/system/twgd.service")
	if !regexp.MustCompile(`Overall exposure level for twgd.service: [01]\.\d OK`).MatchString(out) {
		t.Errorf("systemd-analyze security: %s", out)
	}
}

// TestPackagesTakeOverTheStateThatRootLeft installs a package after root has run twgd with the default data directory.
func TestPackagesTakeOverTheStateThatRootLeft(t *testing.T) {
	for _, m := range managers {
		t.Run(m.name, func(t *testing.T) {
			r := newRoot(t)
			r.inside("sh", "-c", "mkdir -p /var/lib/twgd/spool && touch /var/lib/twgd/lock && ln -s /etc/passwd /var/lib/twgd/link")
			r.must(m.install(r.path(), file(t, m.file))...)
			checkInstalled(t, r)
			r.inside("setpriv", "--reuid=twgd", "--regid=twgd", "--clear-groups", "touch", "/var/lib/twgd/lock", "/var/lib/twgd/spool/new")
			if got := r.inside("stat", "--format=%U", "/etc/passwd"); got != "root\n" {
				t.Errorf("the target of a link belongs to %s", got)
			}
		})
	}
}

// TestPackagesKeepWhatIsYours installs a package again, as an upgrade does, and removes it: a changed
// configuration stays, and so does the state, with the user that owns it.
func TestPackagesKeepWhatIsYours(t *testing.T) {
	for _, m := range managers {
		t.Run(m.name, func(t *testing.T) {
			r := newRoot(t)
			install := m.install(r.path(), file(t, m.file))
			r.must(install...)
			r.inside("sh", "-c", "echo '# mine' >> /etc/twgd/conf.d/twgd.yaml && echo records > /var/lib/twgd/raw")
			if m.name == "rpm" {
				install = append(install, "--replacepkgs")
			}
			r.must(install...)
			if conf := r.inside("cat", "/etc/twgd/conf.d/twgd.yaml"); !strings.HasSuffix(conf, "# mine\n") {
				t.Errorf("the configuration was replaced: %s", conf)
			}
			r.must(m.remove(r.path())...)
			if got := r.inside("stat", "--format=%U", "/var/lib/twgd"); got != "twgd\n" {
				t.Errorf("the state belongs to %s", got)
			}
			if got, err := os.ReadFile(filepath.Join(r.dir, "changed/var/lib/twgd/raw")); string(got) != "records\n" {
				t.Errorf("the state has gone: %q, %v", got, err)
			}
			if _, err := os.Stat(filepath.Join(r.dir, "changed/usr/bin/twgd")); err == nil {
				t.Error("the program has stayed")
			}
		})
	}
}
