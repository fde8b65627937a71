package main

import (
	"errors"
	"flag"
	"os"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// fakeWorkerMain runs a worker and exits if a testbed has started this program in place of `drover join`. The worker is
// the real agent with the fake driver, which the drover binary does not contain. It renders templates in its
// own process, so that their CPU time is counted.
func fakeWorkerMain() {
	if len(os.Args) < 2 || os.Args[1] != "join" {
		return
	}
	if err := runFakeWorker(os.Args[2:]); err != nil {
		logf("worker failed: %v", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// runFakeWorker takes the arguments --worker --token TOKEN SERVER --config FILE.
func runFakeWorker(args []string) error {
	f := flag.NewFlagSet("join", flag.ContinueOnError)
	f.Bool("worker", true, "")
	token, file := f.String("token", "", ""), f.String("config", "", "")
	if err := f.Parse(args); err != nil || f.NArg() == 0 {
		return errors.Join(err, errors.New("expected the address of a server"))
	}
	server := f.Arg(0)
	if err := f.Parse(f.Args()[1:]); err != nil {
		return err
	}
	cfg, _, err := config.Load(config.Sources{Files: []string{*file}})
	if err != nil {
		return err
	}
	cfg.Client.Enabled = true
	ctx, cancel := testbed.SignalContext()
	defer cancel()
	a, err := agent.Open(ctx, cfg, agent.Options{
		Logger:     hclog.New(&hclog.LoggerOptions{Level: hclog.Info}),
		Drivers:    map[string]runtime.Driver{"fake": fake.New(fake.NewMachine())},
		Membership: &agent.Membership{Token: *token, Servers: []string{server}, Role: state.RoleWorker},
	})
	if err != nil {
		return err
	}
	return errors.Join(a.Run(ctx), a.Close())
}
