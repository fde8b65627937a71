package early

import (
	"os"

	"github.com/drover-io/drover/runtime/containerd/companion"
	"github.com/drover-io/drover/runtime/exec/execinit"
)

func init() {
	// This comes first, because the arguments of a container's init are the task's command, which can be any word.
	if handled, code := companion.Main(os.Args); handled {
		os.Exit(code)
	}
	if len(os.Args) > 1 && os.Args[1] == execinit.Command {
		os.Exit(execinit.Main(os.Args[2:]))
	}
}
