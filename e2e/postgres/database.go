package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

const (
	// patience limits each wait for the database or its volume. It allows for a busy host.
	patience = 3 * time.Minute
	// lookupTimeout limits looking up the service, and connecting to it. Either may involve a node that has died.
	lookupTimeout = 500 * time.Millisecond
	pollInterval  = 50 * time.Millisecond
)

// jobFile has the verbs name, directory of the programs, and further blocks of the group and of the task.
const jobFile = `job %[1]q {
  group "db" {
    singleton = true

    volume "data" {
      source = %[1]q
    }
%[3]s
    update {
      min_healthy_time = "1s"
    }

    network {
      mode = "host"
      port "sql" {}
    }

    service {
      name = %[1]q
      port = "sql"

      check {
        type     = "tcp"
        interval = "1s"
        timeout  = "1s"
      }
    }

    task "postgres" {
      driver       = "exec"
      user         = "postgres"
      kill_signal  = "SIGINT" # on SIGTERM, it waits for its clients to disconnect
      kill_timeout = "30s"

      volume_mount {
        volume      = "data"
        destination = "local/data"
      }
%[4]s
      config {
        command = "/bin/sh"
        args = ["-ec", <<-END
          wal=$PWD/local/wal
          cd local/data
          if [ ! -e pg ]; then
            rm -rf new
            %[2]s/initdb --pgdata new --auth trust --no-locale --data-checksums --no-sync
            echo 'host all all samenet trust' >> new/pg_hba.conf
            if [ -e "$wal" ]; then
              rm -rf "$wal/pg_wal"
              mv new/pg_wal "$wal/"
              sync -f "$wal/"
            fi
            sync -f new
            mv new pg
          fi
          [ ! -e "$wal" ] || ln -sfn "$wal/pg_wal" pg/pg_wal
          exec %[2]s/postgres -D pg -h "$NOMAD_IP_sql" -p "$NOMAD_PORT_sql" -k '' \
            -c max_wal_size=96MB -c recovery_init_sync_method=syncfs
        END
        ]
      }

      resources {
        cpu    = 100
        memory = 512
      }
    }
  }
}
`

// AgentConfig returns the setting that limits an agent's storage pool, since all machines share the host's disk.
func AgentConfig(poolMB int) string {
	return fmt.Sprintf("client {\n  storage_pool {\n    size = %d\n  }\n}", poolMB)
}

// Programs returns the directory with the programs of the newest PostgreSQL server on this host.
func Programs() (string, error) {
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // the pattern is valid
	if len(servers) == 0 {
		return "", errors.New("PostgreSQL is not installed; install the package postgresql")
	}
	return filepath.Dir(servers[len(servers)-1]), nil
}

// Database is a PostgreSQL server whose job, service and volume have the same name.
type Database struct {
	Name string
	// WALVolume, if set, names a second volume for the write-ahead log.
	WALVolume string

	bed      *testbed.Testbed
	programs string
	via      atomic.Int64 // selects the node whose API is used
}

// New returns a database that has not been started. The caller creates its volume.
func New(bed *testbed.Testbed, name string) (*Database, error) {
	programs, err := Programs()
	if err != nil {
		return nil, err
	}
	if testbed.OuterUID() != 0 {
		return nil, errors.New("storage pools require root")
	}
	if err := os.Chmod(bed.Dir, 0o711); err != nil { // the task does not run as root
		return nil, err
	}
	return &Database{Name: name, bed: bed, programs: programs}, nil
}

// JobFile returns the text of the database's job.
func (d *Database) JobFile() []byte {
	var volume, mount string
	if d.WALVolume != "" {
		volume = fmt.Sprintf(`volume "wal" { source = %q }`, d.WALVolume)
		mount = "volume_mount {\nvolume = \"wal\"\ndestination = \"local/wal\"\n}"
	}
	return fmt.Appendf(nil, jobFile, d.Name, d.programs, volume, mount)
}

// call sends a request to one of the agents. After an error, the next call uses another one.
func (d *Database) call(ctx context.Context, timeout time.Duration, f func(context.Context, *api.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	i := d.via.Load()
	err := f(ctx, d.bed.Nodes[int(i)%len(d.bed.Nodes)].API)
	if err != nil {
		d.via.CompareAndSwap(i, i+1)
	}
	return err
}

// wait calls the agents until f succeeds.
func (d *Database) wait(ctx context.Context, f func(context.Context, *api.Client) error) error {
	_, err := waitfor.Poll(ctx, patience, pollInterval, func(ctx context.Context) error {
		return d.call(ctx, 3*time.Second, f)
	})
	return err
}

// Start runs the job and waits until the database responds.
func (d *Database) Start(ctx context.Context) error {
	job, err := testbed.ParseJob(string(d.JobFile()))
	if err != nil {
		return err
	}
	if err := d.wait(ctx, func(ctx context.Context, c *api.Client) error {
		_, err := c.RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, api.WriteOptions{})
		return err
	}); err != nil {
		return err
	}
	return d.WaitResponding(ctx)
}

// Stop stops the job and waits until it has released the volume.
func (d *Database) Stop(ctx context.Context) error {
	if err := d.wait(ctx, func(ctx context.Context, c *api.Client) error {
		_, err := c.StopJob(ctx, d.Name, false, api.WriteOptions{})
		return err
	}); err != nil {
		return err
	}
	_, err := d.WaitVolume(ctx, func(v *api.VolumeView) error {
		if len(v.Allocations) > 0 {
			return errors.New("it is still in use")
		}
		return nil
	})
	return err
}

// WaitResponding waits until the database responds to a query.
func (d *Database) WaitResponding(ctx context.Context) error {
	_, err := waitfor.Poll(ctx, patience, pollInterval, func(ctx context.Context) error {
		_, err := d.Query(ctx, "SELECT 1")
		return err
	})
	if err != nil {
		return fmt.Errorf("wait for the database %s: %w", d.Name, err)
	}
	return nil
}

// WaitVolume returns the database's volume once it satisfies a condition.
func (d *Database) WaitVolume(ctx context.Context, check func(*api.VolumeView) error) (v *api.VolumeView, err error) {
	err = d.wait(ctx, func(ctx context.Context, c *api.Client) (err error) {
		if v, _, err = c.Volume(ctx, d.Name, api.QueryOptions{}); err != nil {
			return err
		}
		return check(v)
	})
	if err != nil {
		return nil, fmt.Errorf("wait for the volume %s: %w", d.Name, err)
	}
	return v, nil
}

// WaitReplicated waits until the volume is not moving, and all of its replicas have what has been written so far.
func (d *Database) WaitReplicated(ctx context.Context) (*api.VolumeView, error) {
	start := time.Now()
	return d.WaitVolume(ctx, func(v *api.VolumeView) error {
		r := v.Replication
		switch {
		case r == nil:
			return errors.New("it is not a pool volume")
		case v.Status != api.VolumeReady:
			return fmt.Errorf("it is %s", v.Status)
		case r.Verified < v.Pool.Policy.Replicas || r.Loss == nil || r.Loss.Since == 0 ||
			r.Loss.AtMost > time.Since(start):
			return fmt.Errorf("its nodes are %+v", r.Members)
		}
		return nil
	})
}

// Node returns the machine of one of the volume's members.
func (d *Database) Node(v *api.VolumeView, m *state.PoolMember) *testbed.Node {
	return d.bed.Node(v.Replication.NodeNames[m.NodeID])
}

// command returns a client program that connects to the ready endpoint of the database's service.
func (d *Database) command(ctx context.Context, program string, args ...string) (*exec.Cmd, error) {
	var host, port string
	if err := d.call(ctx, lookupTimeout, func(ctx context.Context, c *api.Client) error {
		ready, _, err := c.Service(ctx, d.Name, false, api.QueryOptions{})
		if err == nil && len(ready) > 0 {
			host, port = ready[0].Address, strconv.Itoa(ready[0].Port)
		}
		return err
	}); err != nil {
		return nil, err
	}
	if host == "" {
		return nil, fmt.Errorf("the service %s has no ready allocation", d.Name)
	}
	// The programs wait at least two seconds for a node that has died.
	conn, err := (&net.Dialer{Timeout: lookupTimeout}).DialContext(ctx, "tcp", net.JoinHostPort(host, port))
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(d.programs, program), args...)
	cmd.Env = []string{"PGHOST=" + host, "PGPORT=" + port, "PGUSER=postgres", "PGDATABASE=postgres",
		"PGCONNECT_TIMEOUT=10"}
	return cmd, conn.Close()
}

// Run runs one of PostgreSQL's client programs and returns its output.
func (d *Database) Run(ctx context.Context, program string, args ...string) (string, error) {
	cmd, err := d.command(ctx, program, args...)
	if err != nil {
		return "", err
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", program, err, out)
	}
	return string(out), nil
}

// psqlFlags makes psql print only values, and exit at the first error.
func psqlFlags() []string {
	return []string{"--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1"}
}

// Query runs SQL and returns one line for each row of the result.
func (d *Database) Query(ctx context.Context, sql string) (string, error) {
	out, err := d.Run(ctx, "psql", append(psqlFlags(), "--command", sql)...)
	return strings.TrimSpace(out), err
}
