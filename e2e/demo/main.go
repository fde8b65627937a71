package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
)

// options holds the settings from the command line and the environment.
type options struct {
	drover, hello string
	driver        string
	keep          bool
	stop          bool
}

func main() {
	if len(os.Args) == 4 && os.Args[1] == forwardArg {
		fail(forward(os.Args[2], os.Args[3]))
	}
	var o options
	flag.StringVar(&o.drover, "drover", "bin/drover", "path of the drover binary")
	flag.StringVar(&o.hello, "hello", "bin/hello", "path of the example program that the jobs run")
	flag.BoolVar(&o.stop, "stop", false, "stop the cluster that KEEP=1 left running")
	if len(os.Args) < 2 || os.Args[1] != "testbed-init" {
		flag.Parse()
	}
	o.driver = os.Getenv("DRIVER")
	o.keep = os.Getenv("KEEP") == "1"
	if o.driver == "" {
		o.driver = testbed.DriverContainerd
		if os.Geteuid() != 0 && !testbed.Inside() {
			fmt.Println("Containers require root. Running native processes instead (DRIVER=exec).")
			o.driver = testbed.DriverExec
			if err := os.Setenv("DRIVER", o.driver); err != nil {
				fail(err)
			}
		}
	}
	if o.stop {
		if err := stopCluster(); err != nil {
			fail(err)
		}
		return
	}
	namespaces := testbed.Main(true)
	if err := testbed.AbsPaths(&o.drover, &o.hello); err != nil {
		fail(err)
	}
	ctx, cancel := testbed.SignalContext()
	ctx, timeout := context.WithTimeout(ctx, 5*time.Minute)
	err := run(ctx, o, namespaces)
	timeout()
	cancel()
	if err != nil {
		fail(err)
	}
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, "\ndemo failed:", err)
	os.Exit(1)
}
