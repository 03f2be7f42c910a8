package cli

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
)

func (prog *Program) configCommand() *cobra.Command {
	return group("config", "Print the JSON Schema, an example or the effective configuration, or convert one from Kafka Connect", "  twgd config example > twgd.yaml",
		prog.configFromConnect(),
		printing("schema", "Print a JSON Schema of the configuration, for editors", func(*cobra.Command, string) ([]byte, error) { return prog.Format.Schema(), nil }),
		printing("example", "Print an annotated example with every key and its default", func(cmd *cobra.Command, _ string) ([]byte, error) {
			return asOutput(cmd, prog.Format.Example())
		}),
		printing("show", "Print the effective configuration: every key, defaults included, secrets hidden", func(cmd *cobra.Command, file string) ([]byte, error) {
			cfg, err := prog.loadConfig(file)
			if err != nil {
				return nil, err
			}
			return asOutput(cmd, cfg.Loaded().Show())
		}))
}

func printing(name, short string, f func(cmd *cobra.Command, file string) ([]byte, error)) *cobra.Command {
	cmd := &cobra.Command{Use: name, Short: short, Example: "  twgd config " + name, Args: usage(cobra.NoArgs)}
	file := new(string)
	if name == "show" {
		cmd.Use, cmd.Example = "show -c FILE", "  twgd config show -c twgd.yaml"
		file = configFlag(cmd)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		out, err := f(cmd, *file)
		if err == nil {
			_, err = cmd.OutOrStdout().Write(out)
		}
		return err
	}
	return cmd
}

// asOutput turns YAML into JSON if -o json is given.
func asOutput(cmd *cobra.Command, text []byte) ([]byte, error) {
	if !asJSON(cmd) {
		return text, nil
	}
	var v any
	if err := yaml.Unmarshal(text, &v); err != nil {
		return nil, fmt.Errorf("internal error: parsing generated YAML: %w", err)
	}
	out, err := json.MarshalIndent(v, "", "  ")
	return append(out, '\n'), err
}
