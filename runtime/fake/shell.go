package fake

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/drover-io/drover/runtime"
)

// shell simulates "sh": it runs one simulated command per line until "exit CODE". On a terminal it echoes the input,
// and "stty size" prints the terminal's size.
type shell struct {
	spec runtime.TaskSpec
	cmd  runtime.Command

	mu   sync.Mutex
	size runtime.TTYSize
}

func (s *shell) run(ctx context.Context) (int, error) {
	if s.cmd.Stdin == nil {
		return 0, nil
	}
	done := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(done)
	wg.Go(func() { s.trackSize(done) })
	defer context.AfterFunc(ctx, func() { _ = s.cmd.Stdin.Close() })()
	in := bufio.NewReader(s.cmd.Stdin)
	for {
		s.print("$ ")
		line, err := s.readLine(in)
		if ctx.Err() != nil {
			return -1, context.Cause(ctx)
		}
		words := strings.Fields(line)
		if len(words) == 0 {
			if err != nil {
				return 0, nil // EOF
			}
			continue
		}
		code, err := s.runCommand(ctx, words)
		if words[0] == "exit" || ctx.Err() != nil {
			return code, err
		}
		if err != nil {
			s.print(fmt.Sprintf("sh: %s: not found\n", words[0]))
		}
	}
}

// trackSize records the terminal's size until done is closed.
func (s *shell) trackSize(done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		case size, open := <-s.cmd.Resize:
			if !open {
				return
			}
			s.mu.Lock()
			s.size = size
			s.mu.Unlock()
		}
	}
}

// readLine reads a line, and echoes it on a terminal.
func (s *shell) readLine(in io.ByteReader) (string, error) {
	var line []byte
	for {
		b, err := in.ReadByte()
		switch {
		case err != nil:
			return string(line), err
		case b == '\r' || b == '\n':
			s.echo("\n")
			return string(line), nil
		case b == 0x7f && len(line) > 0: // the backspace key
			line = line[:len(line)-1]
			s.echo("\b \b")
		case b >= ' ' && b != 0x7f:
			line = append(line, b)
			s.echo(string(b))
		}
	}
}

func (s *shell) runCommand(ctx context.Context, words []string) (int, error) {
	if words[0] == "stty" {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.print(fmt.Sprintf("%d %d\n", s.size.Rows, s.size.Columns))
		return 0, nil
	}
	cmd := s.cmd
	cmd.Args = words
	cmd.Stdin = nil
	cmd.Resize = nil
	cmd.Stdout, cmd.Stderr = writerFunc(s.print), writerFunc(s.print)
	return simulate(ctx, s.spec, cmd)
}

// echo writes typed text back if there is a terminal.
func (s *shell) echo(text string) {
	if s.cmd.TTY {
		s.print(text)
	}
}

// print writes text. On a terminal it converts LF to CRLF, as a terminal driver does.
func (s *shell) print(text string) {
	if s.cmd.TTY {
		text = strings.ReplaceAll(text, "\n", "\r\n")
	}
	_, _ = io.WriteString(s.cmd.Stdout, text) // the client may have disconnected
}

// writerFunc adapts a function to io.Writer.
type writerFunc func(text string)

// Write calls the function.
func (w writerFunc) Write(p []byte) (int, error) {
	w(string(p))
	return len(p), nil
}
