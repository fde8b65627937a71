package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/soak"
	"github.com/drover-io/drover/internal/testing/image"
)

// options holds the command-line settings.
type options struct {
	soak.Options
	drover, workload string
}

func main() {
	if err := start(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func start() error {
	if err := testbed.Main(false); err != nil { // a machine's init does not return
		return err
	}
	var o options
	flag.StringVar(&o.drover, "drover", "bin/drover", "path of the drover binary to test")
	flag.StringVar(&o.workload, "workload", "bin/workload", "path of the program that the tasks run")
	flag.Uint64Var(&o.Seed, "seed", 1, "selects the operations and faults (SEED)")
	flag.IntVar(&o.Rounds, "rounds", 15, "number of rounds (ROUNDS)")
	flag.DurationVar(&o.ConvergeTimeout, "settle", 4*time.Minute,
		"how long the cluster may take to converge after a round")
	flag.Parse()
	if o.Rounds < 1 || flag.NArg() > 0 {
		return errors.New("usage: soak [--seed N] [--rounds N], with at least one round")
	}
	if os.Geteuid() != 0 {
		return errors.New("the soak test runs containers: run it as root")
	}
	if err := errors.Join(testbed.Main(true), testbed.AbsPaths(&o.drover, &o.workload)); err != nil {
		return err
	}
	ctx, cancel := testbed.SignalContext()
	defer cancel()
	dir, err := os.MkdirTemp("/var/tmp", "soak-")
	if err != nil {
		return err
	}
	begin := time.Now()
	o.Progress = func(line string) { fmt.Println(line) }
	fmt.Printf("seed %d, %d rounds, in %s\n", o.Seed, o.Rounds, dir)
	if err := run(ctx, dir, o); err != nil {
		return fmt.Errorf("\n%w\n\nThe agents' logs are in %s. To repeat: make soak SEED=%d ROUNDS=%d", err, dir,
			o.Seed, o.Rounds)
	}
	fmt.Printf("seed %d passed %d rounds in %s\n", o.Seed, o.Rounds, time.Since(begin).Round(time.Second))
	return os.RemoveAll(dir)
}

func run(ctx context.Context, dir string, o options) (err error) {
	c := &cluster{workload: o.workload, image: filepath.Join(dir, "workload.tar")}
	img, err := image.Build(o.workload, image.Config{})
	if err != nil {
		return err
	}
	if err := errors.Join(os.Chmod(dir, 0o755), image.WriteTar(img, c.image, "example.test/workload:1")); err != nil {
		return err
	}
	if c.csi, err = testbed.NewCSIPlugin(dir); err != nil {
		return err
	}
	c.bed, err = testbed.New(testbed.Options{Dir: dir, Drover: o.drover, Servers: 3, Clients: 1,
		Driver: testbed.DriverContainerd, Config: testbed.CSIConfig})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.bed.Destroy()) }()
	if err := c.bed.CheckEncryption(); err != nil {
		return err
	}
	if c.tap, err = c.bed.Wire.Tap(); err != nil {
		return err
	}
	defer c.tap.Close()
	if _, err := c.bed.WaitReady(ctx, o.ConvergeTimeout); err != nil {
		return fmt.Errorf("wait for the cluster: %w", err)
	}
	return soak.Run(ctx, c, o.Options)
}
