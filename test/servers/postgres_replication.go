package servers

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
)

const postgres18Version = "18.6"

func installPostgres18(ctx context.Context) (bin string, err error) {
	dir, err := installed(ctx, "postgresql-"+postgres18Version, func(ctx context.Context, dir string) error {
		micromamba, err := need("PostgreSQL 18", "micromamba", "see https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html")
		if err != nil {
			return err
		}
		return runTool(ctx, nil, micromamba, "create", "--yes", "--quiet", "--prefix", filepath.Join(dir, "env"), "--override-channels", "--channel", "conda-forge",
			"postgresql="+postgres18Version)
	})
	return filepath.Join(dir, "env", "bin"), err
}

// reachPrograms clones an installation from the cache, which the account postgres may not be able to enter. A plain
// copy would still refer to the files there.
func (p *PostgresServer) reachPrograms(ctx context.Context) error {
	if !p.options.Version18 || p.account == nil {
		return nil
	}
	from, to := filepath.Dir(p.bin), filepath.Join(p.dir, "env")
	p.bin = filepath.Join(to, "bin")
	return runTool(ctx, nil, "micromamba", "create", "--yes", "--quiet", "--offline", "--prefix", to, "--clone", from)
}

// Program returns the path of one of the server's programs, such as pgbench.
func (p *PostgresServer) Program(name string) string { return filepath.Join(p.bin, name) }

// Standby starts a physical standby with the same settings, which streams through a new replication slot. It can
// synchronize failover slots. Promote it with pg_promote, and close it.
func (p *PostgresServer) Standby(ctx context.Context, slot string) (*PostgresServer, error) {
	if p.external != "" {
		return nil, ErrExternal
	}
	return startPostgres(ctx, p.bin, p.options, "pg_basebackup", "--dbname", p.DSN(), "--write-recovery-conf", "--checkpoint=fast", "--create-slot", "--slot", slot)
}

// EnableTLS restarts the server with a certificate.
func (p *PostgresServer) EnableTLS(ctx context.Context, c Certificates) error {
	pem, err := os.ReadFile(c.Server)
	if err != nil {
		return err
	}
	file := filepath.Join(p.dir, "server.pem")
	if err = os.WriteFile(file, pem, 0o600); err == nil && p.account != nil {
		err = os.Chown(file, int(p.account.Uid), int(p.account.Gid))
	}
	if err := errors.Join(err, p.Stop()); err != nil {
		return err
	}
	settings := map[string]string{"ssl": "on", "ssl_cert_file": file, "ssl_key_file": file}
	maps.Copy(settings, p.options.Settings)
	p.options.Settings = settings
	return p.Start(ctx)
}
