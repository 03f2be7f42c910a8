package tables

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/meter"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/sidecar"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/wasm"
)

// SidecarConfig is the section flight of a function.
type SidecarConfig = sidecar.Config

// FunctionConfig is a function that a stream's queries can call.
type FunctionConfig struct {
	Name    string        `yaml:"name" required:"set the function name" pattern:"^[a-z_][a-z0-9_]{0,62}$" form:"up to 63 of a-z, 0-9 and _, not starting with a digit" example:"mask" doc:"Name in queries."`
	Takes   []string      `yaml:"takes" required:"list the SQL types of the arguments" example:"[text]" doc:"SQL types of the arguments. The result is null if an argument is."`
	Returns string        `yaml:"returns" required:"set the SQL type of the result" example:"text" doc:"SQL type of the result. A sidecar may also return a list, such as real[], or a struct, such as struct(tier text, score real)."`
	Wasm    string        `yaml:"wasm" pernode:"true" default:"" example:"mask.wasm" doc:"File of a WebAssembly module, which may import only WASI. It is read when the stream starts."`
	Export  string        `yaml:"export" auto:"the function's name" example:"#mask_email" doc:"Name of the function in the module, or its descriptor path at the sidecar."`
	Fuel    int64         `yaml:"fuel" default:"50000000" min:"1000" max:"100000000000" doc:"WebAssembly instructions that one row may take. A row that needs more rejects its record."`
	Memory  config.Size   `yaml:"memory" default:"16MiB" min:"256KiB" max:"256MiB" doc:"Memory of the WebAssembly module for one row, including its arguments."`
	Flight  SidecarConfig `yaml:"flight" pernode:"true" doc:"Arrow Flight sidecar that computes the function, as an alternative to wasm."`
}

// remote reports whether a sidecar computes the function.
func (f *FunctionConfig) remote() bool { return f.Flight.To != "" }

// maxArguments limits the arguments of a function.
const maxArguments = 100

func (d Definitions) checkFunctions(report config.Report) {
	for i, f := range d.Functions {
		report := func(key, found, problem string) { report(fmt.Sprintf("functions[%d].%s", i, key), found, problem) }
		if sql.BuiltIn(f.Name) || slices.ContainsFunc(d.Functions[:i], func(other FunctionConfig) bool { return other.Name == f.Name }) {
			report("name", config.Quote(f.Name), "another function already has this name")
		}
		if f.Takes != nil && len(f.Takes) == 0 || len(f.Takes) > maxArguments {
			report("takes", "", fmt.Sprintf("a function takes 1 to %d arguments", maxArguments))
		}
		for n, name := range f.Takes {
			if _, err := sql.ParseType(name); err != nil {
				report(fmt.Sprintf("takes[%d]", n), "", err.Error())
			}
		}
		switch t, err := sidecar.ParseResult(f.Returns); {
		case f.Returns == "":
		case err != nil:
			report("returns", "", err.Error())
		case t.Kind >= column.Struct && f.Wasm != "":
			report("returns", "", "only a sidecar can return a list or a struct; return json instead")
		}
		if f.remote() == (f.Wasm != "") {
			report("wasm", "", "set either wasm or flight.to")
		} else if f.remote() {
			f.Flight.Check(func(key, found, problem string) { report("flight."+key, found, problem) })
		}
	}
}

// storedFunction is what a plan records of a function: everything that its results depend on. The address
// of a sidecar is not among it, so that a sidecar can move.
type storedFunction struct {
	Name    string   `json:"name"`
	Takes   []string `json:"takes"`
	Returns string   `json:"returns"`
	Export  string   `json:"export"`
	Module  string   `json:"module,omitempty"` // its SHA-256; empty for a sidecar
	Fuel    int64    `json:"fuel,omitempty"`
	Memory  int64    `json:"memory,omitempty"`
}

// remote reports whether a sidecar computes the function.
func (f storedFunction) remote() bool { return f.Module == "" }

// functions has what a graph has read and opened.
type functions struct {
	files   sync.Map // path → its hash when it was first read
	modules sync.Map // hash → []byte, of the configured modules
	callers sync.Map // the text of a storedFunction → *once[sql.Caller]
}

func contentHash(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// describe returns a configured function for a plan. It loads a module, so that no plan with an invalid one
// is ever recorded.
func (g *Graph) describe(f FunctionConfig) (storedFunction, error) {
	s := storedFunction{Name: f.Name, Takes: f.Takes, Returns: f.Returns, Export: cmp.Or(f.Export, f.Name)}
	if f.remote() {
		return s, nil
	}
	hash, known := g.functions.files.Load(f.Wasm)
	if !known {
		module, err := readModule(f.Wasm)
		if err != nil {
			return s, err
		}
		g.functions.modules.Store(contentHash(module), module)
		hash, _ = g.functions.files.LoadOrStore(f.Wasm, contentHash(module))
	}
	s.Module, s.Fuel, s.Memory = hash.(string), f.Fuel, int64(f.Memory)
	if _, err := g.openFunction(context.Background(), s); err != nil {
		return s, fmt.Errorf("%s: %v", f.Wasm, err) // it concerns the configuration, and blocks no sink
	}
	return s, nil
}

func readModule(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, meter.MaxModule+1)) // loading reports a larger one
}

func (g *Graph) moduleKey(hash string) string { return g.Stream + "/_plans/modules/" + hash + ".wasm" }

// storeFunction stores beside raw what openFunction needs after the configuration has changed.
func (g *Graph) storeFunction(ctx context.Context, f storedFunction) error {
	module, configured := g.functions.modules.Load(f.Module)
	if !configured {
		return nil
	}
	if _, _, err := objstore.Once(ctx, g.bucket, g.moduleKey(f.Module), module.([]byte)); err != nil {
		return fmt.Errorf("storing the module of function %s: %w", f.Name, err)
	}
	return nil
}

const rebuildAdvice = "or apply the current queries to all records with `twgd sink rebuild`"

// content returns a module or a lookup by its hash: a configured one, or else the object at key.
func (g *Graph) content(ctx context.Context, configured *sync.Map, hash, key string) ([]byte, error) {
	if body, ok := configured.Load(hash); ok {
		return body.([]byte), nil
	}
	switch body, err := g.bucket.Read(ctx, key); {
	case errors.Is(err, objstore.ErrNotFound):
		return nil, blocked("%s is missing; restore it, %s", key, rebuildAdvice)
	case err != nil:
		return nil, fmt.Errorf("reading its stored copy: %w", err)
	case contentHash(body) != hash:
		return nil, blocked("%s is corrupt; restore it, %s", key, rebuildAdvice)
	default:
		return body, nil
	}
}

// openFunction makes a function of a plan callable, without contacting a sidecar. The graph closes what it opens.
func (g *Graph) openFunction(ctx context.Context, f storedFunction) (out sql.Function, err error) {
	out.Name = f.Name
	if out.Returns, err = sidecar.ParseResult(f.Returns); err != nil {
		return out, err
	}
	for _, name := range f.Takes {
		t, err := sql.ParseType(name)
		if err != nil {
			return out, err
		}
		out.Takes = append(out.Takes, t)
	}
	caller, _ := g.functions.callers.LoadOrStore(fmt.Sprintf("%#v", f), new(once[sql.Caller]))
	out.Caller, err = caller.(*once[sql.Caller]).get(func() (sql.Caller, error) {
		if f.remote() {
			return g.openSidecar(f)
		}
		return g.openModule(ctx, f, out)
	})
	return out, err
}

func (g *Graph) openSidecar(f storedFunction) (sql.Caller, error) {
	i := slices.IndexFunc(g.Functions, func(c FunctionConfig) bool { return c.Name == f.Name && c.remote() })
	if i < 0 {
		return nil, blocked("earlier records need the sidecar of %s; configure that function again, %s", f.Name, rebuildAdvice)
	}
	caller := sidecar.New(g.Functions[i].Flight, f.Export)
	g.closeLater(caller)
	return caller, nil
}

func (g *Graph) openModule(ctx context.Context, f storedFunction, types sql.Function) (sql.Caller, error) {
	module, err := g.content(ctx, &g.functions.modules, f.Module, g.moduleKey(f.Module))
	if err != nil {
		return nil, err
	}
	// Compiling may take longer than a lane's preparation, and the initialization is bounded by fuel.
	caller, err := wasm.Load(context.WithoutCancel(ctx), module, wasm.Options{Export: f.Export, Takes: types.Takes, Returns: types.Returns, Fuel: f.Fuel, Memory: f.Memory})
	if errors.Is(err, wasm.ErrInvalid) {
		return nil, blocked("%w", err)
	} else if err != nil {
		return nil, err
	}
	g.closeLater(caller)
	return caller, nil
}

func (g *Graph) closeLater(c io.Closer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closers = append(g.closers, c)
}
