// Daemon is the built-in containerd and shim without the rest of Drover. The tests use it because the test binary
// itself is slow under the race detector.
package main

import (
	"os"

	"github.com/drover-io/drover/runtime/containerd/embedded"
)

func main() {
	if handled, code := embedded.Main(os.Args); handled {
		os.Exit(code)
	}
	os.Exit(2)
}
