package cli

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/fromconnect"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/config"
)

func (prog *Program) configFromConnect() *cobra.Command {
	cmd := &cobra.Command{
		Use: "from-connect FILE", Short: "Convert the configuration of a Kafka Connect connector",
		Long: "Converts a JDBC, S3 or Iceberg sink connector, or Debezium's Postgres source.\n" +
			"FILE has its properties, or JSON as Connect's REST API takes or returns it;\n" +
			"- is standard input. Comments at the top of the output list the settings that have no equivalent, and what you must supply.\n" +
			"Secrets are replaced with environment variables.",
		Example: "  twgd config from-connect orders-sink.json --worker connect-distributed.properties > twgd.yaml",
		Args:    usage(cobra.ExactArgs(1)),
	}
	var options fromconnect.Options
	worker := cmd.Flags().String("worker", "", "properties file of the Connect worker, for its brokers, login and converters")
	cmd.Flags().StringSliceVar(&options.Brokers, "brokers", nil, "bootstrap brokers, as host:port")
	cmd.Flags().StringVar(&options.Raw, "raw", "", "location of the raw store (default file:///var/lib/twgd/raw)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r, err := prog.convertConnector(cmd.InOrStdin(), args[0], *worker, options)
		if err != nil {
			return exit.With(exit.Usage, err)
		}
		count := map[string]int{}
		for _, n := range r.Notes {
			count[n.Kind]++
		}
		err = show(cmd, r, func(to io.Writer) error {
			_, err := io.WriteString(to, r.Config)
			return err
		})
		if err == nil && !asJSON(cmd) {
			fmt.Fprintf(cmd.ErrOrStderr(), "settings without an equivalent: %d; steps before the first start: %d; see the comments at the top of the output\n",
				count[fromconnect.Unsupported], count[fromconnect.Action])
		}
		return err
	}
	return cmd
}

// convertConnector returns only a configuration that loads once its variables are set.
func (prog *Program) convertConnector(stdin io.Reader, path, worker string, options fromconnect.Options) (r fromconnect.Result, err error) {
	file, err := readConnectFile(stdin, path)
	if err != nil {
		return r, err
	}
	if worker != "" {
		options.Worker = new(fromconnect.File)
		if *options.Worker, err = readConnectFile(stdin, worker); err != nil {
			return r, err
		}
	}
	if r, err = fromconnect.Convert(file, options); err != nil {
		return r, err
	}
	format := prog.Format
	format.ReadFile = func(string) ([]byte, error) { return []byte("sample-of-a-secret"), nil }
	samples := func(name string) (string, bool) { value, ok := r.Samples[name]; return value, ok }
	if _, err := nodeconfig.Parse(format, []config.Text{{Name: "output", Data: []byte(r.Config)}}, samples, nodeconfig.Peer{}); err != nil {
		return r, fmt.Errorf("%s: twgd cannot use some values; change the settings or flags that they come from:\n%v", file.Name, err)
	}
	return r, nil
}

func readConnectFile(in io.Reader, path string) (fromconnect.File, error) {
	name := "standard input"
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return fromconnect.File{}, err
		}
		defer f.Close()
		in, name = f, path
	}
	data, err := io.ReadAll(io.LimitReader(in, fromconnect.MaxSize+1))
	return fromconnect.File{Name: name, Data: data}, err
}
