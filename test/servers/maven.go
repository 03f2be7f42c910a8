package servers

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
)

// installJars returns the folder with the dependencies of a Maven project. Its name in the cache starts with name,
// and changes with the project.
func installJars(ctx context.Context, program, name string, project []byte) (lib string, err error) {
	if _, err := need(program, "java", installJava); err != nil {
		return "", err
	}
	dir, err := installed(ctx, fmt.Sprintf("%s-%.4x", name, sha256.Sum256(project)), func(ctx context.Context, dir string) error {
		mvn, err := need(program, "mvn", installMaven)
		if err != nil {
			return err
		}
		pom := filepath.Join(dir, "pom.xml")
		if err := os.WriteFile(pom, project, 0o644); err != nil {
			return err
		}
		return runTool(ctx, nil, mvn, "-q", "-B", "-ntp", "-f", pom, mavenDependency+":copy-dependencies", "-DoutputDirectory="+filepath.Join(dir, "lib"))
	})
	return filepath.Join(dir, "lib"), err
}
