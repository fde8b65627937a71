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

// shell is the pretended command "sh": it runs the others, a line each, and ends with "exit CODE". On a terminal it
// repeats what is typed, and "stty size" says how large that is.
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
	over := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(over)
	wg.Go(func() { s.measure(over) })
	defer context.AfterFunc(ctx, func() { _ = s.cmd.Stdin.Close() })()
	in := bufio.NewReader(s.cmd.Stdin)
	for {
		s.say("$ ")
		line, err := s.line(in)
		if ctx.Err() != nil {
			return -1, context.Cause(ctx)
		}
		words := strings.Fields(line)
		if len(words) == 0 {
			if err != nil {
				return 0, nil // its input has ended
			}
			continue
		}
		code, err := s.obey(ctx, words)
		if words[0] == "exit" || ctx.Err() != nil {
			return code, err
		}
		if err != nil {
			s.say(fmt.Sprintf("sh: %s: not found\n", words[0]))
		}
	}
}

// measure notes the terminal's size until over is closed.
func (s *shell) measure(over <-chan struct{}) {
	for {
		select {
		case <-over:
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

// line reads a line. Who types on a terminal sees it.
func (s *shell) line(in io.ByteReader) (string, error) {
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

func (s *shell) obey(ctx context.Context, words []string) (int, error) {
	if words[0] == "stty" {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.say(fmt.Sprintf("%d %d\n", s.size.Rows, s.size.Columns))
		return 0, nil
	}
	one := s.cmd
	one.Args = words
	one.Stdin = nil
	one.Resize = nil
	one.Stdout, one.Stderr = writer(s.say), writer(s.say)
	return pretend(ctx, s.spec, one)
}

// echo is what a terminal shows of what is typed.
func (s *shell) echo(text string) {
	if s.cmd.TTY {
		s.say(text)
	}
}

// say writes as a terminal's driver does, which begins lines at their left.
func (s *shell) say(text string) {
	if s.cmd.TTY {
		text = strings.ReplaceAll(text, "\n", "\r\n")
	}
	_, _ = io.WriteString(s.cmd.Stdout, text) // who has gone reads nothing
}

// writer is a function as an io.Writer.
type writer func(text string)

// Write passes text on.
func (w writer) Write(p []byte) (int, error) {
	w(string(p))
	return len(p), nil
}
