package tables

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
)

// FunctionConfig is a function that a stream's queries can call.
type FunctionConfig struct {
	Name    string   `yaml:"name" required:"set the function name" pattern:"^[a-z_][a-z0-9_]{0,62}$" form:"up to 63 of a-z, 0-9 and _, not starting with a digit" example:"mask" doc:"Name in queries."`
	Takes   []string `yaml:"takes" required:"list the SQL types of the arguments" example:"[text]" doc:"SQL types of the arguments. The result is null if an argument is."`
	Returns string   `yaml:"returns" required:"set the SQL type of the result" example:"text" doc:"SQL type of the result."`
}

// remote reports whether a sidecar computes the function.
func (f *FunctionConfig) remote() bool { return false }

func (d Definitions) checkFunctions(report config.Report) {
	for i, f := range d.Functions {
		key := fmt.Sprintf("functions[%d].", i)
		if sql.BuiltIn(f.Name) || slices.ContainsFunc(d.Functions[:i], func(other FunctionConfig) bool { return other.Name == f.Name }) {
			report(key+"name", config.Quote(f.Name), "another function already has this name")
		}
		for n, name := range f.Takes {
			if _, err := sql.ParseType(name); err != nil {
				report(fmt.Sprintf("%stakes[%d]", key, n), "", err.Error())
			}
		}
		if _, err := sql.ParseType(f.Returns); err != nil && f.Returns != "" {
			report(key+"returns", "", err.Error())
		}
	}
}

// storedFunction is what a plan records of a function: everything that its results depend on.
type storedFunction struct {
	Name    string   `json:"name"`
	Takes   []string `json:"takes"`
	Returns string   `json:"returns"`
}

// remote reports whether a sidecar computes the function.
func (storedFunction) remote() bool { return false }

// describe returns a configured function for a plan.
func (g *Graph) describe(f FunctionConfig) (storedFunction, error) {
	return storedFunction{Name: f.Name, Takes: f.Takes, Returns: f.Returns}, nil
}

// storeFunction stores beside raw what openFunction needs after the configuration has changed.
func (g *Graph) storeFunction(context.Context, storedFunction) error { return nil }

// openFunction makes a function of a plan callable. The graph closes what it opens.
func (g *Graph) openFunction(_ context.Context, f storedFunction) (out sql.Function, err error) {
	out.Name = f.Name
	if out.Returns, err = sql.ParseType(f.Returns); err != nil {
		return out, err
	}
	for _, name := range f.Takes {
		t, err := sql.ParseType(name)
		if err != nil {
			return out, err
		}
		out.Takes = append(out.Takes, t)
	}
	return out, errors.ErrUnsupported
}
