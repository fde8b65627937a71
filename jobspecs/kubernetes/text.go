package kubernetes

import (
	"encoding/base64"
	"fmt"
	"regexp"
	"strings"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
)

// text is a concatenation of literals and runtime variables. The name of a variable is between two separators, which
// do not occur in UTF-8.
type text string

const (
	separator = "\xfe"
	// maxTextBytes is the kernel's limit for an argument or an environment variable.
	maxTextBytes = 128 << 10
)

func literal(s string) text     { return text(strings.ToValidUTF8(s, "\ufffd")) }
func variable(name string) text { return text(separator + name + separator) }

// parts returns literals at even indexes, and the names of variables at odd ones.
func (t text) parts() []string { return strings.Split(string(t), separator) }

// traversal matches the names that are valid HCL expressions.
var traversal = regexp.MustCompile(`^[A-Za-z_][\w-]*(\.[A-Za-z_][\w-]*)*$`)

// reference returns a runtime variable as part of a string of the job file.
func reference(name string) string {
	if traversal.MatchString(name) {
		return hclgen.Interpolate(name)
	}
	return "${" + name + "}" // escaped for HCL, but not for the node
}

// value returns t as a string of the job file, so that the task receives its literals unchanged.
func (c *converter) value(at position, t text) string {
	if !c.spend(at, nodeCost+len(t)) {
		return ""
	}

	parts := t.parts()
	for i, part := range parts {
		switch {
		case i%2 == 1:
			parts[i] = reference(part)
		case strings.Contains(part, "\x00"):
			c.fail(at, "cannot contain NUL", "move the value to a file")
		default:
			parts[i] = hclgen.Literal(part, i < len(parts)-1)
			if parts[i] != part {
				c.spend(at, len(parts[i]))
			}
		}
	}
	return strings.Join(parts, "")
}

// expand replaces $(NAME) and $$ as Kubernetes does. A name that lookup does not know stays as it is.
func (c *converter) expand(at position, s string, lookup func(name string) (text, bool)) text {
	var out strings.Builder
	for out.Len()+len(s) <= maxTextBytes {
		before, rest, found := strings.Cut(s, "$")
		out.WriteString(before)
		if !found && c.spend(at, out.Len()) {
			return text(out.String())
		} else if !found {
			return ""
		}

		end := -1
		if strings.HasPrefix(rest, "(") {
			end = strings.IndexByte(rest, ')')
		}
		if end < 0 {
			out.WriteByte('$')
			s = strings.TrimPrefix(rest, "$")
			continue
		}

		value, known := lookup(rest[1:end])
		if !known {
			value = literal("$" + rest[:end+1])
		}
		out.WriteString(string(value))
		s = rest[end+1:]
	}

	c.fail(at, fmt.Sprintf("is longer than %d KiB once its variables are expanded", maxTextBytes>>10),
		"move the value to a file")
	return ""
}

// template returns the text of a template that renders t.
func (t text) template() string {
	parts := t.parts()
	for i, part := range parts {
		if i%2 == 1 {
			parts[i] = fmt.Sprintf("{{ env %q }}", part)
		} else if strings.Contains(part, "{") || !hclgen.CanContain(part) {
			parts[i] = encodedTemplate(part)
		}
	}
	return strings.Join(parts, "")
}

func encodedTemplate(data string) string {
	return fmt.Sprintf("{{ base64Decode %q }}", base64.StdEncoding.EncodeToString([]byte(data)))
}
