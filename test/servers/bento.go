package servers

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// BentoVersion is pinned; it names the folder in the cache.
const BentoVersion = "v1.20.0"

// bentoMain is Bento's own command with those of its components that move records from Kafka into
// files and PostgreSQL. With all of them the build takes several times as long.
const bentoMain = `package main

import (
	"context"

	_ "github.com/lib/pq"
	_ "github.com/warpstreamlabs/bento/public/components/avro"
	_ "github.com/warpstreamlabs/bento/public/components/io"
	_ "github.com/warpstreamlabs/bento/public/components/kafka"
	_ "github.com/warpstreamlabs/bento/public/components/pure"
	_ "github.com/warpstreamlabs/bento/public/components/pure/extended"
	_ "github.com/warpstreamlabs/bento/public/components/sql/base"
	"github.com/warpstreamlabs/bento/public/service"
)

func main() { service.RunCLI(context.Background()) }
`

// Bento returns the path of Bento, a stream processor that benchmarks compare with. It is built in a
// module of its own, with the versions of libraries that Bento names.
func Bento(ctx context.Context) (program string, err error) {
	dir, err := installed(ctx, "bento-"+BentoVersion, buildBento)
	return filepath.Join(dir, "bento"), err
}

func buildBento(ctx context.Context, dir string) error {
	goTool, err := need("Bento", "go", installGo)
	if err != nil {
		return err
	}
	module := "module bento\n\ngo 1.27\n\nrequire github.com/warpstreamlabs/bento " + BentoVersion + "\n"
	for name, text := range map[string]string{"go.mod": module, "main.go": bentoMain} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return fmt.Errorf("write Bento's module: %w", err)
		}
	}
	return runTool(ctx, []string{"GOFLAGS=", "GOWORK=off", "CGO_ENABLED=0"}, goTool, "build", "-C", dir, "-mod=mod", "-ldflags=-s -w", "-o", "bento", ".")
}
