package cli

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/starter"
	"github.com/stream-arrow/twgd/internal/text/termtext"
)

func (prog *Program) initCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "init --from SOURCE --to DESTINATION", Short: "Sample a topic, a file, a bucket or a database, and print a configuration for it",
		Long: "Recognizes the format, schema registry frames and Debezium's envelope, declares column types, and decodes the sample\n" +
			"with the result. It writes nothing, commits no offset and prints no password. It exits with code 6 if the configuration\n" +
			"needs a change before it can load the sample, or if the source has no records to check it with.",
		Example: "  twgd init --from orders.csv --to ./lake > twgd.yaml\n" +
			"  twgd init --from balances.csv --set snapshot=true --to http://localhost:8181 --iceberg > twgd.yaml\n" +
			"  twgd init --from kafka://localhost:9092/orders --to postgres://me@localhost/shop > twgd.yaml\n" +
			"  twgd init --from 'kafka://localhost:9092/mysql.shop.*' --to ./lake --delta > twgd.yaml",
		Args: usage(cobra.NoArgs),
	}
	o := starter.Options{Format: prog.Format, Env: os.LookupEnv}
	f := cmd.Flags()
	f.StringVar(&o.From, "from", "", "a file, a directory, a pattern, a bucket URL, kafka://[USER@]HOST:PORT/TOPIC[?tls=true&mechanism=NAME], or postgres://USER@HOST/DATABASE[?tables=A,B]; a TOPIC that ends in * selects all tables that Debezium sends to topics with that prefix")
	f.StringVar(&o.To, "to", "", "a directory or a bucket URL for Parquet files, a postgres:// URL, or with --iceberg http(s)://CATALOG[?warehouse=NAME&namespace=NAME]")
	f.BoolVar(&o.Delta, "delta", false, "write a Delta Lake table to the directory or bucket, instead of Parquet files")
	f.BoolVar(&o.Iceberg, "iceberg", false, "write an Iceberg table through the REST catalog or Glue at --to, with the token in $ICEBERG_TOKEN if that is set")
	f.StringArrayVar(&o.Set, "set", nil, "an option of the files or Kafka source, such as encoding=windows-1250, csv.header_line=3 or snapshot=true; repeatable")
	f.StringVar(&o.Name, "name", "", "name of the stream and of a Postgres or Iceberg table (default: that of the topic, file or database)")
	f.StringVar(&o.Registry, "registry", "", "URL of the schema registry (default $"+starter.RegistryVariable+")")
	f.StringVar(&o.Columns, "columns", "", "declare the columns of a table in the AWS Glue Data Catalog, glue://DATABASE/TABLE[?region=NAME&catalog_id=ACCOUNT], instead of guessing their types")
	f.Int64Var(&o.Records, "sample", 0, "number of records to read, up to 256 MiB (default 100,000 of a topic or of each table, 1,000,000 of files)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if o.From == "" || o.To == "" || o.Records < 0 {
			return exit.With(exit.Usage, fmt.Errorf("--from and --to are required, and --sample must not be negative; see `%s --help`", cmd.CommandPath()))
		}
		o.Program = cmd.Root().Name()
		o.Host, _ = os.Hostname() // it only makes the name of the group more distinct
		r, err := starter.Write(cmd.Context(), o)
		if errors.As(err, new(starter.ArgumentError)) {
			return exit.With(exit.Usage, err)
		} else if err != nil {
			return err
		}
		err = show(cmd, r, func(to io.Writer) error {
			for _, line := range append([]string{r.Summary}, r.Steps...) { // standard output is usually a file
				fmt.Fprintln(cmd.ErrOrStderr(), termtext.Line(line))
			}
			_, err := io.WriteString(to, r.Config)
			return err
		})
		if err == nil && r.Problem != "" {
			return exit.With(exit.Incomplete, errors.New(r.Problem))
		}
		return err
	}
	return cmd
}
