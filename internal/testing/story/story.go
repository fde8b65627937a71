package story

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Runner is a runner that executes the lines of a story.
type Runner interface {
	// Exec runs a command line, given without its "$ " prefix, and returns its normalized output and exit code.
	Exec(line string) string
	// Wait blocks until the condition on a line, given without its "= " prefix, is met.
	Wait(line string)
}

// Run runs a story and returns it with the current output of its commands.
func Run(text string, t Runner) string {
	var b strings.Builder
	afterOutput := false // whether the last line written was command output
	for _, line := range strings.Split(strings.TrimRight(text, "\n"), "\n") {
		switch {
		case strings.HasPrefix(line, "$ "):
			if b.Len() > 0 && !strings.HasSuffix(b.String(), "\n\n") {
				b.WriteString("\n")
			}
			afterOutput = true
			b.WriteString(line + "\n" + t.Exec(strings.TrimPrefix(line, "$ ")))
		case strings.HasPrefix(line, "= "):
			t.Wait(strings.TrimPrefix(line, "= "))
			if !strings.HasPrefix(lastLine(b.String()), "= ") {
				b.WriteString("\n")
			}
			b.WriteString(line + "\n")
			afterOutput = false
		case strings.HasPrefix(line, "# "):
			if afterOutput {
				b.WriteString("\n")
			}
			b.WriteString(line + "\n")
			afterOutput = false
		}
	}
	return b.String()
}

func lastLine(s string) string {
	lines := strings.Split(strings.TrimSuffix(s, "\n"), "\n")
	return lines[len(lines)-1]
}

// FormatResult formats the output and exit code of a command as they appear in a story.
func FormatResult(output string, code int) string {
	if output != "" && !strings.HasSuffix(output, "\n") {
		output += "\n"
	}
	if code != 0 {
		output += fmt.Sprintf("[exit %d]\n", code)
	}
	return output
}

// Line is a command in a story, with its recorded output.
type Line struct {
	Text   string // without the "$ " prefix
	Output string
}

// Lines returns the commands in a story.
func Lines(text string) []Line {
	var out []Line
	for _, block := range strings.Split("\n"+text, "\n$ ")[1:] {
		line, output, _ := strings.Cut(block, "\n")
		out = append(out, Line{line, output})
	}
	return out
}

// hasError reports whether the command printed an error.
func (l Line) hasError() bool {
	return strings.Contains("\n"+l.Output, "\nError:") || strings.Contains(l.Output, "error:")
}

// Failed reports whether the command printed an error and exited with a nonzero code.
func (l Line) Failed() bool {
	return strings.Contains(l.Output, "[exit ") && l.hasError()
}

// RequestsJSON reports whether args request JSON output. In "-json job.json", the flag describes the input instead.
func RequestsJSON(args []string) bool {
	for i, a := range args {
		if a == "-json" && i+1 < len(args) && strings.HasSuffix(args[i+1], ".json") {
			continue
		}
		isFlag := slices.Contains([]string{"-json", "--json", "-o=json", "-ojson"}, a)
		isOutputValue := a == "json" && i > 0 && (args[i-1] == "-o" || args[i-1] == "--output")
		if isFlag || isOutputValue {
			return true
		}
	}
	return false
}

// Calls returns the arguments of each invocation of program in a shell command line.
func Calls(program, line string) [][]string {
	var out [][]string
	call := regexp.MustCompile(`(?:^|[\s'"|;&(])` + program + `((?:\s+[^|;&()'"<>\s]+|\s+'[^']*'|\s+"[^"]*")*)`)
	for _, m := range call.FindAllStringSubmatch(line, -1) {
		out = append(out, strings.Fields(m[1]))
	}
	return out
}

// Coverage is the story coverage of a command: whether it is shown succeeding (Well), failing (Wrong) and printing
// JSON.
type Coverage struct{ Success, Failure, JSON bool }

// AddCoverage adds the coverage of a story to proofs, by command. path returns the command that the arguments of an
// invocation select.
func AddCoverage(proofs map[string]*Coverage, program, text string, path func(words []string) string) {
	for _, line := range Lines(text) {
		for _, call := range Calls(program, line.Text) {
			name := path(call)
			p := proofs[name]
			if p == nil {
				p = &Coverage{}
				proofs[name] = p
			}
			p.Success = p.Success || !line.hasError() // a pipe may hide the exit code
			p.Failure = p.Failure || line.Failed()
			p.JSON = p.JSON || !line.hasError() && RequestsJSON(call)
		}
	}
}
