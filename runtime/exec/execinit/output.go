package execinit

import (
	"fmt"
	"io"
	"os"

	"github.com/drover-io/drover/internal/lossy"
)

// keptOpen is a standard stream, whose descriptor must not be reused.
type keptOpen struct{ io.Writer }

func (keptOpen) Close() error { return nil }

// outputFor returns the descriptor through which the command writes to one of init's streams. For a log file it is a
// pipe, because many programs exit if they cannot print.
func (in *initState) outputFor(stream *os.File, req StartRequest) (uintptr, error) {
	info, err := stream.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return stream.Fd(), err
	}

	pipe, stop, err := lossy.Pipe(keptOpen{stream})
	if err == nil && req.User != nil { // programs reopen /dev/stdout, which requires permission on the pipe
		err = pipe.Chown(int(req.User.UID), int(req.User.GID))
	}
	if err != nil {
		return 0, fmt.Errorf("create a pipe for the output: %v", err) // not wrapped: it is not about the command
	}

	in.stopCopies = append(in.stopCopies, func() {
		stop()
		pipe.Close()
	})
	return pipe.Fd(), nil
}
