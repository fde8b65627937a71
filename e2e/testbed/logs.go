package testbed

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
)

// LogTails returns the last n lines of the log of each agent whose directory is in dir. If markers are given, only the
// lines that contain one of them count.
func LogTails(dir string, n int, markers ...string) string {
	var out strings.Builder
	paths, _ := filepath.Glob(filepath.Join(dir, "*", "agent.log")) // the pattern is valid
	for _, path := range paths {
		text, _ := os.ReadFile(path) // a failure is already being reported
		var lines []string
		for line := range strings.Lines(string(text)) {
			marked := slices.ContainsFunc(markers, func(m string) bool { return strings.Contains(line, m) })
			if marked || len(markers) == 0 {
				lines = append(lines, line)
			}
		}
		fmt.Fprintf(&out, "\nLast lines of %s:\n%s", path, strings.Join(lines[max(0, len(lines)-n):], ""))
	}
	return out.String()
}

// WithLog appends the tail of the agent's log to err.
func (m *Machine) WithLog(err error) error {
	text, readErr := os.ReadFile(filepath.Join(m.Dir, "agent.log"))
	return errors.Join(fmt.Errorf("machine %s: %w\n%s", m.Name, err, text[max(0, len(text)-2000):]), readErr)
}

// LinesLost reads the log of an allocation with HELLO_TICK through the node's agent. It returns how many numbered lines
// are missing or out of order, and the last number.
func (n *Node) LinesLost(ctx context.Context, allocID string, timeout time.Duration) (lost, last int, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	body, err := n.API.Logs(ctx, api.LogsRequest{AllocID: allocID, Type: api.LogStdout, Origin: api.LogFromStart})
	if err != nil {
		return 0, 0, err
	}
	defer func() { _ = body.Close() }() // nothing to flush
	in := bufio.NewReader(body)
	for {
		text, err := in.ReadString('\n')
		if errors.Is(err, io.EOF) {
			return lost, last, nil // a final line without a newline is still being written
		}
		if err != nil {
			return lost, last, err
		}
		number, ok := strings.CutPrefix(strings.TrimSpace(text), "line ")
		if !ok {
			continue
		}
		n, err := strconv.Atoi(number)
		if err != nil {
			return lost, last, fmt.Errorf("malformed line %q", text)
		}
		if n != last+1 {
			lost += max(1, n-last-1)
		}
		last = n
	}
}
