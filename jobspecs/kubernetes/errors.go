package kubernetes

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/internal/wording"
)

const (
	maxErrors = 1000
	// maxWork limits what a conversion reads, compares and writes, in bytes or their equivalent.
	maxWork = 128 << 20
)

// Error is one reason why the input cannot be converted.
type Error struct {
	File    string
	Line    int    // 0 if the error concerns the whole file
	Object  string // KIND/NAME
	Field   string
	Problem string
	Remedy  string
}

// Error returns the error as one line.
func (e Error) Error() string {
	where := e.File
	if e.Line > 0 {
		where += ":" + strconv.Itoa(e.Line)
	}

	parts := slices.DeleteFunc([]string{where, e.Object, e.Field, e.Problem}, func(s string) bool { return s == "" })
	return strings.Join(parts, ": ") + "; " + e.Remedy
}

// Errors lists all errors of a conversion, by file and line.
type Errors []Error

// Error returns one line for each error.
func (all Errors) Error() string {
	lines := make([]string, len(all))
	for i, e := range all {
		lines[i] = e.Error()
	}
	return strings.Join(lines, "\n")
}

// position is the place of a value in the input. Every struct that is decoded embeds one.
type position struct {
	object *object
	path   string
	line   int
	node   *yaml.Node // nil if the value is absent
}

func (p *position) setPosition(to position) { *p = to }

// field returns the position of a nested field. An absent one has the line of the value that would contain it.
func (p position) field(names ...string) position {
	for _, name := range names {
		key, value := lookup(p.node, name)
		p = p.child(name, key, value)
	}
	return p
}

func (p position) child(name string, key, value *yaml.Node) position {
	p.path, p.node = strings.TrimPrefix(p.path+"."+shorten(name), "."), value
	if key != nil {
		p.line = key.Line
	}
	return p
}

var listIndex = regexp.MustCompile(`\[\d+]`)

// shortPath returns the path without indexes, and relative to the pod if it is within one.
func (p position) shortPath() string {
	path := listIndex.ReplaceAllString(p.path, "")
	if _, inPod, found := strings.Cut(path, ".template.spec."); found {
		return inPod
	}
	return path
}

// address returns the value of --skip that omits only this field.
func (p position) address() string { return p.object.String() + ":" + p.path }

// skips reports whether the user omits the field.
func (c *converter) skips(at position) bool {
	if len(c.in.Skip) == 0 {
		return false
	}

	path, address := "."+at.path, at.address()
	plain := listIndex.ReplaceAllString(path, "")
	for _, skip := range c.in.Skip {
		if skip == address || strings.HasSuffix(path, "."+skip) || strings.HasSuffix(plain, "."+skip) {
			c.usedSkips[skip] = true
			c.note(at, "omitted by --skip")
			return true
		}
	}
	return false
}

// fail records an error.
func (c *converter) fail(at position, problem, remedy string) {
	o := at.object
	o.failed = true
	if len(c.errors) <= maxErrors {
		c.errors = append(c.errors, Error{o.file, at.line, o.String(), at.path, problem, remedy})
	}
}

// refuse records an error about a field that the user may omit. alternative may be "".
func (c *converter) refuse(at position, problem, alternative string) {
	remedy := "omit it with --skip " + wording.ShellQuote(at.shortPath())
	c.fail(at, problem, cmp.Or(alternative, "remove it")+", or "+remedy)
}

// note reports a difference in behavior.
func (c *converter) note(at position, text string, run ...string) {
	c.notes.Add(strings.TrimSpace(at.object.String()+" "+at.shortPath()), text, run...)
}

// spend accounts for work whose amount is not bounded by the size of the input, and reports whether it is allowed.
func (c *converter) spend(at position, amount int) bool {
	if c.work > maxWork {
		return false
	}

	if c.work+amount > maxWork {
		c.fail(at, "the input is too large once its aliases, variables and references are expanded",
			"use fewer of them, or convert the objects in several parts")
	}
	c.work += amount
	return c.work <= maxWork
}

func (c *converter) err() error {
	if len(c.errors) == 0 {
		return nil
	}

	all := slices.Clone(c.errors[:min(len(c.errors), maxErrors)])
	slices.SortStableFunc(all, func(a, b Error) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Object, b.Object),
			cmp.Compare(a.Field, b.Field))
	})

	// A field's later errors follow from its first one.
	all = slices.CompactFunc(all, func(a, b Error) bool {
		return a.File == b.File && a.Line == b.Line && a.Object == b.Object && a.Field == b.Field
	})

	if len(c.errors) > maxErrors {
		all = append(all, Error{
			Problem: fmt.Sprintf("there are more than %d errors", maxErrors), Remedy: "fix these to see the others",
		})
	}
	return all
}

// shorten makes text from the input safe to include in a message.
func shorten(text string) string {
	const limit = 320 // the longest key of an annotation
	if len(text) > limit {
		text = text[:limit] + "…"
	}

	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, text)
}
