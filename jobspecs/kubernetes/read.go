package kubernetes

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/internal/textfile"
)

const (
	maxObjects = 20_000
	maxDepth   = 100
	// maxSeparators limits the number of YAML nodes, and so the parser's memory.
	maxSeparators = 2_000_000
	// nodeCost is the work for one node, in addition to its text.
	nodeCost = 64

	renderHint = "render it first, as in `helm template NAME ./chart | drover apply -f -` or " +
		"`kustomize build DIR | drover apply -f -`"
)

var (
	versionKey = regexp.MustCompile(`(?mi)(^|[\r{,])[ \t-]*["']?apiVersion["']?\s*:`)
	kindKey    = regexp.MustCompile(`(?m)(^|[\r{,])[ \t-]*["']?(kind|metadata)["']?\s*:`)
	// objectKeys matches an object whose apiVersion was forgotten.
	objectKeys = regexp.MustCompile(`(?ms)^kind:.*^metadata:|\A\s*\{\s*"kind"\s*:.*"metadata"\s*:`)
	// otherFormat matches the top level of job files and Compose files, which may embed manifests.
	otherFormat = regexp.MustCompile(`(?m)^(job\s+("|[\w-]+\s*\{)|services:)|\A\s*\{\s*"(?i:job|id)"|` +
		`\A(\s|#.*\n)*(/[/*]|(job|variables?|locals)\s*["{])`)

	syntaxError    = regexp.MustCompile(`^yaml: (?:line (\d+): )?(.*)`)
	quotedInput    = regexp.MustCompile(` '[^']{2,}'`)
	templateAction = regexp.MustCompile(`\{\{-?\s*(\.Values|\.Release|\.Chart|include |template |if |range )`)

	// Text that is copied from a web page often has these.
	markdownFence = regexp.MustCompile("(?m)^```")
	noBreakSpace  = regexp.MustCompile(`(?m)^ *([\w.-]+:|-)?\x{a0}`)
)

const noBreakRemedy = "replace it with a space"

// IsManifest reports whether a file looks like Kubernetes objects in YAML or JSON. The file may have errors.
func IsManifest(text []byte) bool {
	text, _ = textfile.Decode(text) // converting reports the error

	// Jobs and exported variables in JSON may have these keys at a lower level.
	var top struct{ APIVersion, Kind any }
	if json.NewDecoder(bytes.NewReader(text)).Decode(&top) == nil && top.APIVersion == nil && top.Kind == nil {
		return false
	}

	hasType := versionKey.Match(text) && kindKey.Match(text)
	return (hasType || objectKeys.Match(text)) && !otherFormat.Match(text)
}

// read parses the files. complete is false if some objects are missing because of an error.
func (c *converter) read() (objects []*object, complete bool) {
	size, separators := 0, 0
	for _, f := range c.in.Files {
		file := position{object: &object{file: f.Name}}
		if size += len(f.Text); size > MaxInputBytes {
			c.fail(file, fmt.Sprintf("the input exceeds %d MiB", MaxInputBytes>>20), "convert it in several parts")
			break
		}

		text, err := textfile.Decode(f.Text)
		if bad, ok := errors.AsType[*textfile.Error](err); ok {
			file.line = bad.Line
			c.fail(file, bad.Cause, "save the file as UTF-8")
			continue
		}

		// Concatenated files keep their byte order marks.
		text = bytes.ReplaceAll(text, []byte("\n\ufeff"), []byte("\n"))
		if !versionKey.Match(text) && !objectKeys.Match(text) {
			c.notes.Add(f.Name, "skipped, because it has no apiVersion")
			continue
		}

		for _, s := range []string{"\n", ",", "[", "{", "- ", "? ", "\r", "\u0085", "\u2028", "\u2029"} {
			separators += bytes.Count(text, []byte(s))
		}
		if separators > maxSeparators {
			c.fail(file, fmt.Sprintf("the input has more than %d lines and list elements", maxSeparators),
				"convert it in several parts")
			break
		}

		objects = append(objects, c.readFile(file, text)...)
		if len(objects) > maxObjects {
			c.fail(file, fmt.Sprintf("the input has more than %d objects", maxObjects), "convert it in several parts")
			return nil, false
		}
	}
	return objects, len(c.errors) == 0
}

func (c *converter) readFile(file position, text []byte) (objects []*object) {
	documents, err := parse(text)
	if err != nil {
		c.failSyntax(file, text, err)
	}

	documents = slices.DeleteFunc(documents, isEmpty)
	documents = slices.DeleteFunc(documents, func(n *yaml.Node) bool {
		file.line = n.Line
		return !c.measure(file, n, 0)
	})

	isData := func(n *yaml.Node) bool { return n.Kind == yaml.MappingNode && !looksLikeObject(n) }
	if err == nil && len(documents) == 1 && isData(documents[0]) {
		c.notes.Add(file.object.file, "skipped, because it has no apiVersion")
		return nil
	}

	for _, n := range documents {
		objects = c.appendObjects(objects, file.object.file, n, nil)
	}
	if c.in.Keys != nil && !file.object.failed && slices.ContainsFunc(objects, c.needsKey) {
		return c.decrypt(file, text, objects)
	}
	return objects
}

func looksLikeObject(n *yaml.Node) bool { return textAt(n, "apiVersion")+textAt(n, "kind") != "" }

// parse returns the documents of a file, or those before a syntax error.
func parse(text []byte) (documents []*yaml.Node, err error) {
	if documents, ok := parseJSON(text); ok {
		return documents, nil
	}

	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return documents, nil
		} else if err != nil {
			return documents, err
		}
		documents = append(documents, document.Content...)
	}
}

func (c *converter) failSyntax(file position, text []byte, err error) {
	problem := "invalid YAML"
	if m := syntaxError.FindStringSubmatch(fmt.Sprint(err)); m != nil {
		file.line, _ = strconv.Atoi(m[1]) // 0 if it is unknown

		// An unquoted password that starts with * is reported as the name of an anchor.
		problem += ": " + quotedInput.ReplaceAllString(m[2], "")
	}

	remedy := "check the indentation, which must not use tabs, and quote values that start with punctuation"
	fence, space := markdownFence.FindIndex(text), noBreakSpace.FindIndex(text)
	lineAt := func(offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }
	switch {
	case fence != nil:
		file.line, problem, remedy = lineAt(fence[0]), "the line is the fence of a Markdown code block", "delete it"
	case space != nil:
		file.line, problem, remedy = lineAt(space[0]), "the line has a no-break space", noBreakRemedy
	case templateAction.Match(text):
		remedy = "if this is a template, " + renderHint
	}
	c.fail(file, problem, remedy)
}

// measure reports whether a node is within the limits once its aliases are expanded. Later stages rely on that.
func (c *converter) measure(at position, n *yaml.Node, depth int) bool {
	if depth > maxDepth {
		at.line = n.Line
		c.fail(at, fmt.Sprintf("values are nested more than %d levels deep", maxDepth),
			"remove the nesting, or the alias that refers to itself")
		return false
	}

	n = resolve(n)
	if !c.spend(at, nodeCost+len(n.Value)) {
		return false
	}
	return !slices.ContainsFunc(n.Content, func(child *yaml.Node) bool { return !c.measure(at, child, depth+1) })
}

// appendObjects appends the object of a document, or the items of a list. The items of a list such as a PodList
// inherit their type.
func (c *converter) appendObjects(all []*object, file string, n *yaml.Node, list *object) []*object {
	n = resolve(n)
	o := &object{file: file, apiVersion: textAt(n, "apiVersion")}
	o.kind, o.name = textAt(n, "kind"), textAt(n, "metadata", "name")
	o.root = position{object: o, line: n.Line, node: n}
	if list != nil && !looksLikeObject(n) {
		o.apiVersion, o.kind = list.apiVersion, strings.TrimSuffix(list.kind, "List")
	}

	items := n
	if key, value := lookup(n, "items"); key != nil && strings.HasSuffix(o.kind, "List") {
		items = value
	}
	if items.Kind != yaml.SequenceNode && !isEmpty(items) {
		return append(all, o)
	}

	for _, item := range items.Content {
		if len(all) <= maxObjects {
			all = c.appendObjects(all, file, item, o)
		}
	}
	return all
}
