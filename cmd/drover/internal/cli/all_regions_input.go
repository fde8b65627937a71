package cli

import (
	"fmt"
	"io"
	"os"
	"sync"
)

// maxSharedInput limits the standard input that is kept for several regions. It is the API's limit for an image.
const maxSharedInput = 64 << 30

// sharedInputs gives every region the same data from files and pipes, which can be read only once.
type sharedInputs struct {
	in io.Reader

	mu    sync.Mutex
	files map[string]func() ([]byte, error)

	copyOnce sync.Once
	copy     *os.File // of standard input, for a command that streams it
	copyErr  error
}

// file returns the result of the first call of read for the path.
func (s *sharedInputs) file(path string, read func() ([]byte, error)) ([]byte, error) {
	s.mu.Lock()
	if s.files == nil {
		s.files = map[string]func() ([]byte, error){}
	}
	if s.files[path] == nil {
		s.files[path] = sync.OnceValues(read)
	}
	once := s.files[path]
	s.mu.Unlock()

	return once()
}

// stdin returns a new reader of all of standard input. The first read copies it to a temporary file, so that a slow
// region delays no other.
func (s *sharedInputs) stdin() io.Reader { return &stdinReader{inputs: s} }

func (s *sharedInputs) copyStdin() (err error) {
	if s.copy, err = os.CreateTemp("", "drover-stdin-"); err != nil {
		return err
	}
	_ = os.Remove(s.copy.Name()) // Windows refuses while the file is open; close removes it there

	n, err := io.Copy(s.copy, io.LimitReader(s.in, maxSharedInput+1))
	if n > maxSharedInput {
		return fmt.Errorf("it is larger than %d GiB", maxSharedInput>>30)
	}
	return err
}

func (s *sharedInputs) close() {
	s.copyOnce.Do(func() { s.copyErr = os.ErrClosed })
	if s.copy != nil {
		_ = s.copy.Close() // the file is no longer needed
		_ = os.Remove(s.copy.Name())
	}
}

// stdinReader reads the copy of standard input.
type stdinReader struct {
	inputs *sharedInputs
	offset int64
}

func (r *stdinReader) Read(p []byte) (int, error) {
	s := r.inputs
	s.copyOnce.Do(func() { s.copyErr = s.copyStdin() })
	if s.copyErr != nil {
		return 0, fmt.Errorf("copy standard input to a temporary file: %w", s.copyErr)
	}

	n, err := s.copy.ReadAt(p, r.offset)
	r.offset += int64(n)
	return n, err
}
