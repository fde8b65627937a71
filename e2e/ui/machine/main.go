package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/volumes/pool"
)

const agentConfig = `client {
  storage_pool {
    size = 512
  }
}
`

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
	ctx, stop := testbed.SignalContext()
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
	if err := disableIPv6(); err != nil {
		return err
	}

	ca := &testbed.ACME{Dir: dir, Env: []string{"PEBBLE_WFE_NONCEREJECT=0"}}
	o := testbed.Options{
		Dir: dir, Drover: drover, Servers: 1, Driver: testbed.DriverContainerd,
		ConfigFor: func(host net.IP) string { return agentConfig + ca.AgentConfig(host) + registryConfig(host) },
	}
	return testbed.With(ctx, o, time.Minute, func(bed *testbed.Testbed) error {
		stop, err := serveRegistry(ctx, bed.Wire.HostIP(), guestbook)
		if err != nil {
			return fmt.Errorf("start the registry: %w", err)
		}
		defer stop()
		return runNextTo(ctx, bed, ca, command)
	})
}

// disableIPv6 keeps the links of this program's network namespace from getting IPv6 addresses. Those appear up to two
// seconds after the link, and Chromium aborts its requests with ERR_NETWORK_CHANGED whenever an address changes.
func disableIPv6() error {
	err := os.WriteFile("/proc/sys/net/ipv6/conf/default/disable_ipv6", []byte("1"), 0)
	if errors.Is(err, fs.ErrNotExist) { // the kernel has no IPv6
		return nil
	}
	return err
}

// runNextTo starts the ACME server and runs the command.
func runNextTo(ctx context.Context, bed *testbed.Testbed, ca *testbed.ACME, command []string) error {
	node, rootFile := bed.Nodes[0], filepath.Join(bed.Dir, "root.pem")
	ca.Names.Store("shop.test.", node.IP)
	ca.Names.Store("www.shop.test.", node.IP)
	defer ca.Stop()
	root, err := ca.Start(ctx, bed.Wire.HostIP(), time.Minute)
	if err := errors.Join(err, os.WriteFile(rootFile, root, 0o600)); err != nil {
		return fmt.Errorf("start the ACME server: %w", err)
	}

	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = io.MultiWriter(os.Stdout, &output), os.Stderr
	cmd.Env = slices.Concat(os.Environ(), node.Env(), []string{
		"IMAGES=" + bed.Dir, "ACME_ROOT=" + rootFile,
		"REGISTRY=" + registryAddr(bed.Wire.HostIP()),
		"NODE_OPTIONS=--use-openssl-ca", // makes Node read SSL_CERT_FILE
	})
	if err := cmd.Run(); err != nil {
		log, readErr := os.ReadFile(filepath.Join(node.Dir, "agent.log"))
		log = regexp.MustCompile(`.*\[DEBUG\].*\n`).ReplaceAll(log, nil)
		return errors.Join(readErr, fmt.Errorf("%w; the agent's log ends with:\n%s\nThe output ends with:\n%s",
			err, tail(log), tail(output.Bytes())))
	}
	return nil
}

func tail(text []byte) []byte { return text[max(0, len(text)-3000):] }

// buildImage returns an image of the guestbook that also has a shell.
func buildImage(program, version string) (v1.Image, error) {
	img, err := image.Build(program, image.Config{
		Env:   []string{"PATH=/bin", "GUESTBOOK_VERSION=" + version},
		Links: map[string]string{"/bin/sh": "busybox"},
	})
	if err != nil {
		return nil, err
	}
	return image.AddHostFiles(img, "/bin/busybox")
}

// writeImages writes the archives of both versions of the guestbook.
func writeImages(program, dir string) error {
	for _, version := range []string{"1", "2"} {
		img, err := buildImage(program, version)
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
