package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/volumes/pool"
)

const agentConfig = `client {
  storage_pool {
    size = 512
  }
}
ingress {
  acme {
    directory = "https://%s:14000/dir"
    ca_file   = %q
  }
}`

func main() {
	if err := testbed.Main(true); err != nil {
		fmt.Println("SKIPPED: the test on a real machine needs namespaces:", err)
		return
	}
	drover := flag.String("drover", "bin/drover", "path of the drover binary")
	guestbook := flag.String("guestbook", "bin/guestbook", "path of the guestbook binary")
	flag.Parse()
	if err := run(*drover, *guestbook, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "machine:", err)
		os.Exit(1)
	}
}

func run(drover, guestbook string, command []string) (err error) {
	if len(command) == 0 {
		return errors.New("specify the command to run")
	}
	if testbed.OuterUID() != 0 {
		fmt.Println("SKIPPED: the test on a real machine needs root")
		return nil
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if drover, err = filepath.Abs(drover); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "drover-ui-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if _, err := pool.New(pool.Config{Dir: filepath.Join(dir, "pool"), Size: 512 << 20}).Check(); err != nil {
		fmt.Println("SKIPPED: the test on a real machine needs a storage pool:", err)
		return nil
	}
	if err := writeImages(guestbook, dir); err != nil {
		return err
	}
	ca := &acmeServer{dir: dir}
	bed, err := testbed.New(testbed.Options{
		Dir: dir, Drover: drover, Servers: 1, Driver: testbed.DriverContainerd,
		ConfigFor: func(host net.IP) string { return fmt.Sprintf(agentConfig, host, ca.file(certFile)) },
	})
	if err != nil {
		return errors.Join(err, testbed.RemoveTraces(dir))
	}
	return errors.Join(runNextTo(ctx, bed, ca, command), bed.Destroy())
}

// runNextTo starts the ACME server, and runs the command once the machine is ready.
func runNextTo(ctx context.Context, bed *testbed.Testbed, ca *acmeServer, command []string) error {
	node := bed.Nodes[0]
	defer ca.stop()
	if err := ca.start(ctx, bed.Wire.HostIP(), node.IP); err != nil {
		return fmt.Errorf("start the ACME server: %w", err)
	}
	if _, err := bed.WaitReady(ctx, time.Minute); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Env = slices.Concat(os.Environ(), node.Env(), []string{"IMAGES=" + bed.Dir, "ACME_ROOT=" + ca.file(rootFile)})
	if err := cmd.Run(); err != nil {
		log, readErr := os.ReadFile(filepath.Join(node.Dir, "agent.log"))
		log = regexp.MustCompile(`.*\[DEBUG\].*\n`).ReplaceAll(log, nil)
		return errors.Join(fmt.Errorf("%w; the agent's log ends with:\n%s", err, log[max(0, len(log)-3000):]), readErr)
	}
	return nil
}

// writeImages writes the archives of both versions of the guestbook.
func writeImages(program, dir string) error {
	for _, version := range []string{"1", "2"} {
		img, err := image.Build(program, image.Config{Env: []string{"GUESTBOOK_VERSION=" + version}})
		if err != nil {
			return err
		}
		if err := image.WriteTar(img, filepath.Join(dir, "guestbook-"+version+".tar"),
			"guestbook:"+version); err != nil {
			return err
		}
	}
	return nil
}
