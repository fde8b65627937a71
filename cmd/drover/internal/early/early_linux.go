package early

import (
	"os"

	"github.com/drover-io/drover/internal/task/execinit"
)

func init() {
	if len(os.Args) > 1 && os.Args[1] == execinit.Command {
		os.Exit(execinit.Main(os.Args[2:]))
	}
}
