package proxy

import (
	"io"
	"sync"
)

// interruptibleBody is a request body whose Close ends a pending Read. The HTTP/2 transport waits for that Read before
// it ends a call, so an idle client would otherwise never learn that the backend has finished or failed.
type interruptibleBody struct {
	*io.PipeReader
	start func()
}

// newInterruptibleBody returns a body that leaves source untouched until its first Read.
func newInterruptibleBody(source io.Reader) interruptibleBody {
	r, w := io.Pipe()
	return interruptibleBody{r, sync.OnceFunc(func() {
		go func() { // ends once the transport has closed the body and the server has closed source, at the latest
			_, err := io.CopyBuffer(w, source, make([]byte, maxFrameData))
			_ = w.CloseWithError(err) // never fails
		}()
	})}
}

// Read implements io.Reader.
func (b interruptibleBody) Read(p []byte) (int, error) {
	b.start()
	return b.PipeReader.Read(p)
}
