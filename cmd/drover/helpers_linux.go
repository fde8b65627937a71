package main

import (
	"context"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/apply/git/gitfetch"
	"github.com/drover-io/drover/cmd/drover/internal/apply"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/footprint"
	"github.com/drover-io/drover/internal/fsfreeze"
	"github.com/drover-io/drover/jobspecs/apart"
	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/network/portholder"
	"github.com/drover-io/drover/network/tunnel"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/artifacts"
	"github.com/drover-io/drover/runtime/containerd/embedded"
	"github.com/drover-io/drover/runtime/watchdog"
	"github.com/drover-io/drover/upgrade/upgradenode"
	"github.com/drover-io/drover/volumes/shares/sharemount"
)

// minimizeDaemon keeps the memory of this process low, if it is one of those that run for as long as the node does.
func minimizeDaemon() {
	daemons := []string{"agent", "up", "join", "containerd", edge.Command, tunnel.Command, portholder.Command}
	if len(os.Args) > 1 && slices.Contains(daemons, os.Args[1]) {
		go footprint.Minimize() // ends with the process
	}
}

// runHelper runs one of the agent's helper processes and exits, if the arguments name one.
func runHelper() {
	if handled, code := embedded.Main(os.Args); handled {
		os.Exit(code)
	}
	if len(os.Args) < 2 {
		return
	}

	switch os.Args[1] {
	case artifacts.Command:
		os.Exit(artifacts.Main(os.Args[2:]))
	case gitfetch.Command:
		os.Exit(gitfetch.Main())
	case gitapply.Command:
		os.Exit(gitapply.Serve(applyFromGit))
	case apart.Command:
		os.Exit(apart.Main(agent.CheckJob))
	case runtime.TemplateCommand:
		os.Exit(runtime.TemplateMain())
	case watchdog.Command:
		os.Exit(watchdog.Main(os.Args[2:]))
	case upgradenode.WatchdogCommand:
		os.Exit(upgradenode.WatchdogMain(os.Args[2:]))
	case sharemount.Command:
		os.Exit(sharemount.Main())
	case fsfreeze.Command:
		os.Exit(fsfreeze.Main(os.Args[2:]))
	case edge.Command:
		os.Exit(edge.Main(os.Args[2:]))
	case tunnel.Command:
		os.Exit(tunnel.Main())
	case portholder.Command:
		os.Exit(portholder.Main())
	}
}

// applyFromGit runs in the sandbox of gitapply.
func applyFromGit(req gitapply.Request, out io.Writer) gitapply.Result {
	a := cli.NewApp(strings.NewReader(""), out, out)
	a.Address, a.Token = "unix://"+req.Socket, req.Token
	defer a.EscapeOutput()()
	return apply.FromGit(context.Background(), a, req)
}
