package kubernetes

import (
	"encoding/base64"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/internal/hclgen"
)

// maxElements limits a list or a mapping.
const maxElements = 5000

// Scalars with their own syntax.
type (
	quantity     int64  // in thousandths
	portNumber   int    // 0 if unset
	intOrPercent string // "2" or "25%"
	// dnsName is the name of an object or of a part of a pod. It is safe in paths, tags and commands.
	dnsName string
)

var (
	scalarTags = []string{"!!str", "!!int", "!!float", "!!bool", "!!timestamp", binaryTag}

	// The exponent is limited, because the library would compute the power.
	quantityPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^\+?[0-9.]{1,30}([eE][+-]?\d\d?|[a-zA-Z]{0,2})$`)
	})
	percentPattern = regexp.MustCompile(`^\d{1,6}%?$`)
	namePattern    = regexp.MustCompile(`^[a-zA-Z0-9]([-.a-zA-Z0-9]*[a-zA-Z0-9])?$`)
)

func isName(text string) bool { return len(text) <= 253 && namePattern.MatchString(text) }

// units returns the quantity in whole units, rounded up.
func (q quantity) units() int64 { return (int64(q) + 999) / 1000 }

// of resolves a percentage of total.
func (v intOrPercent) of(total int, round func(float64) float64) int {
	digits, isPercent := strings.CutSuffix(string(v), "%")
	n, _ := strconv.Atoi(digits) // 0 if unset
	if isPercent {
		return int(round(float64(n*total) / 100))
	}
	return n
}

// decode stores the value at a position in v. Structs get their position even if they are absent or invalid.
func (c *converter) decode(at position, v reflect.Value) {
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		c.decodeStruct(at, v)
	case isNull(at.node):
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		c.decode(at, v.Elem())
	case kind == reflect.Slice:
		c.decodeList(at, v)
	case kind == reflect.Map:
		c.decodeMap(at, v)
	case at.node.Kind != yaml.ScalarNode:
		c.fail(at, "must be a single value, not a list or a mapping", "quote it, or check its indentation")
	case at.node.Style&yaml.TaggedStyle != 0 && !slices.Contains(scalarTags, at.node.Tag):
		c.fail(at, "starts with !, which YAML reads as a tag", "quote the value, or run the tool that resolves the tag")
	default:
		if expected := setScalar(v, at.node); expected != "" {
			c.fail(at, "invalid value", "write "+expected)
		}
	}
}

// children returns the entries of a mapping, without those that the user omits.
func (c *converter) children(at position) map[string]position {
	if isEmpty(at.node) {
		return nil
	}
	if at.node.Kind != yaml.MappingNode {
		c.fail(at, "must be a mapping", "write indented KEY: VALUE lines below it")
		return nil
	}

	all, count := map[string]position{}, 0
	for key, value := range entries(at.node) {
		count++
		if count > maxElements {
			c.fail(at, fmt.Sprintf("has more than %d entries", maxElements), "split the object")
			return nil
		}

		child := at.child(key.Value, key, value)
		if winner, seen := all[key.Value]; seen {
			c.checkDuplicate(at, key, child, winner)
		} else if !c.skips(child) {
			all[key.Value] = child
		}
	}
	return all
}

// checkDuplicate reports a key that a mapping has twice. Overriding a merged key is normal.
func (c *converter) checkDuplicate(parent position, key *yaml.Node, loser, winner position) {
	sameScalar := loser.node.Kind == yaml.ScalarNode && loser.node.Value == winner.node.Value
	switch {
	case !slices.Contains(parent.node.Content, key):
	case parent.path == "":
		c.fail(winner, fmt.Sprintf("is already set in line %d", loser.line), "separate objects with a line ---")
	case !sameScalar:
		c.note(winner, "is set more than once; as in kubectl, the last value is used")
	}
}

func (c *converter) decodeStruct(at position, v reflect.Value) {
	v.Addr().Interface().(interface{ setPosition(position) }).setPosition(at)

	typeName, _, _ := strings.Cut(v.Type().Name(), "[")
	table := sectionOf(typeName)
	errorsBefore := len(c.errors)
	children := c.children(at)
	isMapping := !isNull(at.node) && len(c.errors) == errorsBefore

	for _, name := range sorted(children) {
		c.classify(children[name], name, table)
	}

	// The struct's fields follow its position, in the order of the table.
	index := 0
	for _, r := range table.Rows {
		if r.Treatment != hclgen.Converted {
			continue
		}
		for _, f := range r.Fields {
			index++
			child, found := children[f.Name]
			if !found && !f.Required && v.Field(index).Kind() != reflect.Struct {
				continue
			}

			if !found {
				child = at.child(f.Name, nil, nil)
			}
			if f.Required && isMapping && isEmpty(child.node) {
				c.fail(child, "is required", "set it")
			}
			c.decode(child, v.Field(index))
		}
	}
}

// classify reports a field as its row demands.
func (c *converter) classify(at position, name string, table *hclgen.Section) {
	f := table.ByName[name]
	isExtended := strings.Contains(name, "/") || strings.HasPrefix(name, "hugepages-")
	if f == nil && isExtended && table.Name == "ResourceList" {
		f = table.ByName["amd.com/gpu"]
	}
	if f == nil {
		c.refuseUnknown(at, name, table)
		return
	}

	switch {
	case f.Treatment == hclgen.Ignored || isHarmless(f, at.node):
	case f.Treatment == hclgen.Reported:
		c.note(at, "omitted: "+f.Text)
	case f.Treatment == hclgen.Refused:
		c.refuse(at, "not supported: "+f.Text, f.Remedy)
	case f.Values != nil:
		c.fail(at, "invalid or unsupported value", "write one of "+strings.Join(f.Values, ", "))
	}
}

func (c *converter) refuseUnknown(at position, name string, table *hclgen.Section) {
	if len(c.errors) > maxErrors { // suggestions are expensive
		at.object.failed = true
		return
	}

	if strings.Contains(name, "\u00a0") {
		c.fail(at, "the line has a no-break space", noBreakRemedy)
		return
	}

	alternative := "check its spelling and indentation"
	if near := wording.Nearest(shorten(name), sorted(table.ByName)); near != "" {
		alternative = "write " + near
	}

	// Skipping a misplaced field by its name would also omit valid ones, such as the annotations of a route.
	skip := at.shortPath()
	if slices.ContainsFunc(sections(), func(s *hclgen.Section) bool { return s.ByName[name] != nil }) {
		skip = at.address()
	}
	c.fail(at, "unknown field", alternative+", or omit it with --skip "+wording.ShellQuote(skip))
}

// isHarmless reports whether a value is empty, or among those that the row lists.
func isHarmless(f *hclgen.Field, n *yaml.Node) bool {
	if n = resolve(n); isEmpty(n) {
		return true
	}
	if n.Kind == yaml.SequenceNode && f.Values != nil {
		return !slices.ContainsFunc(n.Content, func(element *yaml.Node) bool { return !isHarmless(f, element) })
	}
	return slices.Contains(f.Values, n.Value)
}

func (c *converter) decodeList(at position, v reflect.Value) {
	switch {
	case at.node.Kind != yaml.SequenceNode && !isEmpty(at.node):
		c.fail(at, "must be a list", "start each element with a hyphen, or write [A, B]")
		return
	case len(at.node.Content) > maxElements:
		c.fail(at, fmt.Sprintf("has more than %d elements", maxElements), "split the object")
		return
	}

	for i, n := range at.node.Content {
		child := position{at.object, fmt.Sprintf("%s[%d]", at.path, i), n.Line, resolve(n)}
		element := reflect.New(v.Type().Elem()).Elem()
		if c.skips(child) || !c.spend(child, int(element.Type().Size())) {
			continue
		}
		if isNull(child.node) && element.Kind() == reflect.Struct {
			child.node = &yaml.Node{Kind: yaml.MappingNode}
		}

		c.decode(child, element)
		v.Set(reflect.Append(v, element))
	}
}

func (c *converter) decodeMap(at position, v reflect.Value) {
	v.Set(reflect.MakeMap(v.Type()))
	for name, child := range c.children(at) {
		element := reflect.New(v.Type().Elem()).Elem()
		c.decode(child, element)
		v.SetMapIndex(reflect.ValueOf(name), element)
	}
}

// setScalar stores a scalar. If it is invalid, it returns a description of the valid ones.
func setScalar(v reflect.Value, n *yaml.Node) (expected string) {
	text := n.Value
	if n.Tag == binaryTag {
		data, err := base64.StdEncoding.DecodeString(text)
		if err != nil || !utf8.Valid(data) {
			return "text without the tag !!binary"
		}
		text = string(data)
	}

	switch v.Addr().Interface().(type) {
	case *bool:
		return setBool(v, text)
	case *int:
		return setInt(v, text, math.MaxInt32)
	case *portNumber:
		return setInt(v, text, math.MaxUint16)
	case *quantity:
		return setQuantity(v, text)
	case *intOrPercent:
		if !percentPattern.MatchString(text) {
			return "a number or a percentage, such as 1 or 25%"
		}
	case *dnsName:
		if text != "" && !isName(text) {
			return "a name of letters, digits, hyphens and dots"
		}
	}

	v.SetString(text)
	return ""
}

// setBool accepts the spellings of YAML 1.1, as Kubernetes does.
func setBool(v reflect.Value, text string) (expected string) {
	switch strings.ToLower(text) {
	case "true", "yes", "y", "on":
		v.SetBool(true)
	case "false", "no", "n", "off":
	default:
		return "true or false"
	}
	return ""
}

func setInt(v reflect.Value, text string, limit int64) (expected string) {
	n, err := strconv.ParseInt(text, 0, 64)
	if err != nil { // Helm writes large numbers as 1e+06
		f, floatErr := strconv.ParseFloat(text, 64)
		if floatErr == nil && f == math.Trunc(f) && math.Abs(f) <= float64(limit) {
			n, err = int64(f), nil
		}
	}
	if err != nil || n < 0 || n > limit {
		return fmt.Sprintf("a whole number from 0 to %d", limit)
	}

	v.SetInt(n)
	return ""
}

func setQuantity(v reflect.Value, text string) (expected string) {
	const limit, valid = 8 << 50, "a quantity such as 500m, 2 or 512Mi, of at most 8Pi"
	if !quantityPattern().MatchString(text) {
		return valid
	}

	q, err := resource.ParseQuantity(text)
	if err != nil || q.CmpInt64(limit) > 0 {
		return valid
	}

	v.SetInt(q.MilliValue())
	return ""
}
