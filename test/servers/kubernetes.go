package servers

import (
	"context"
	"path/filepath"
)

// Versions of the conda-forge packages; they name the folder in the cache.
const (
	kubernetesVersion = "1.34.3"
	etcdVersion       = "3.4.16"
	helmVersion       = "4.2.0"
	corednsVersion    = "1.8.4"
)

// KubernetesTools installs Kubernetes, etcd, CoreDNS, Helm and a container runtime into the cache.
// It returns the folders of the programs and the folder of the CNI plugins. It needs root.
func KubernetesTools(ctx context.Context) (programs []string, cni string, err error) {
	name := "kubernetes-" + kubernetesVersion + "-etcd-" + etcdVersion + "-helm-" + helmVersion + "-coredns-" + corednsVersion
	dir, err := installed(ctx, name, installKubernetes)
	programs = []string{filepath.Join(dir, "env/bin"), filepath.Join(dir, "usr/bin"), filepath.Join(dir, "usr/sbin")}
	return programs, filepath.Join(dir, "usr/lib/cni"), err
}

func installKubernetes(ctx context.Context, dir string) error {
	micromamba, err := need("Kubernetes", "micromamba", "see https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html")
	if err != nil {
		return err
	}
	if _, err := need("Kubernetes", "apt-get", "its container runtime comes from Debian's packages"); err != nil {
		return err
	}
	if err := runTool(ctx, nil, micromamba, "create", "--yes", "--quiet", "--prefix", filepath.Join(dir, "env"), "--override-channels", "--channel", "conda-forge",
		"kubernetes-server="+kubernetesVersion, "kubernetes-node="+kubernetesVersion, "kubernetes-client="+kubernetesVersion,
		"etcd="+etcdVersion, "kubernetes-helm="+helmVersion, "coredns="+corednsVersion); err != nil {
		return err
	}
	// The packages are only unpacked, because installing containerd would start its service.
	return runTool(ctx, nil, "sh", "-ec", `cd "$0"; apt-get update -q; apt-get download -q containerd runc containernetworking-plugins
		for p in *.deb; do dpkg -x "$p" .; rm "$p"; done`, dir)
}
