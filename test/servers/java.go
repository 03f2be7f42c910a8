package servers

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
)

// olderJava returns the home folder of a release of Java, such as "21", for a program that does not run on the
// current one. If the machine does not have that release, it installs conda-forge's build.
func olderJava(ctx context.Context, release string) (home string, err error) {
	homes, _ := filepath.Glob("/usr/lib/jvm/*") // the pattern is valid
	for _, home := range append(homes, os.Getenv("JAVA_HOME")) {
		description, err := os.ReadFile(home + "/release")
		if err == nil && bytes.Contains(description, []byte(`JAVA_VERSION="`+release)) {
			return home, nil
		}
	}
	dir, err := installed(ctx, "openjdk-"+release, func(ctx context.Context, dir string) error {
		micromamba, err := need("Java "+release, "micromamba", "see https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html")
		if err != nil {
			return err
		}
		return runTool(ctx, nil, micromamba, "create", "--yes", "--quiet", "--prefix", filepath.Join(dir, "env"), "--override-channels",
			"--channel", "conda-forge", "openjdk="+release)
	})
	return filepath.Join(dir, "env", "lib", "jvm"), err
}
