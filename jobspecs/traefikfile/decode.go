package traefikfile

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/textfile"
	"github.com/drover-io/drover/state"
)

// templated replaces the actions of Go templates, so that the rest of a file can be parsed.
const templated = "DROVER_GO_TEMPLATE"

var (
	action = regexp.MustCompile(`\{\{[^\n]*?\}\}`)
	// controlAction matches the actions that decide which lines a file has.
	controlAction = regexp.MustCompile(`^\{\{-?\s*(if|range|with|define|block|template)\b`)

	errTooLarge = fmt.Errorf("the definitions are larger than %d bytes", state.MaxTraefikConfigBytes)
)

// IsConfigFile reports whether a file's name has one of the extensions that Traefik reads.
func IsConfigFile(name string) bool {
	return slices.Contains([]string{".yml", ".yaml", ".toml"}, strings.ToLower(path.Ext(name)))
}

// decode parses a file. moreDocuments reports whether a YAML file continues after its first document.
func decode(name, text string) (root any, moreDocuments bool, err error) {
	decoded, err := textfile.Decode([]byte(text))
	if err != nil {
		return nil, false, err
	}
	text = string(decoded)

	isTOML := strings.EqualFold(path.Ext(name), ".toml")
	for _, at := range action.FindAllStringIndex(text, -1) {
		if controlAction.MatchString(text[at[0]:at[1]]) {
			return nil, false, fmt.Errorf("line %d: Go templates are not supported; replace the template with its "+
				"result", 1+strings.Count(text[:at[0]], "\n"))
		}
	}
	plain := action.ReplaceAllLiteralString(text, templated)
	if isTOML {
		err = toml.Unmarshal([]byte(plain), &root)
		if at, ok := errors.AsType[*toml.DecodeError](err); ok {
			line, _ := at.Position()
			err = fmt.Errorf("line %d: %w", line, err)
		}
	} else {
		d := yaml.NewDecoder(strings.NewReader(plain))
		var first, next yaml.Node
		if err = d.Decode(&first); errors.Is(err, io.EOF) {
			return nil, false, nil
		}
		if err = errs.First(err, checkKeys(&first)); err == nil {
			err = first.Decode(&root)
		}
		moreDocuments = err == nil && d.Decode(&next) == nil && next.Content[0].ShortTag() != "!!null"
	}
	if err != nil && plain != text {
		err = fmt.Errorf("%w (the file uses Go templates, which are not supported)", err)
	}
	return root, moreDocuments, err
}

// maxKeys limits the keys of a YAML mapping, and maxTOMLKeys the keys, tables and lists of all TOML files. Both
// libraries compare each key with every other.
const maxKeys, maxTOMLKeys = 2000, 15_000

// maxTOMLCost limits the comparisons for all TOML files. Each part of a dotted key is compared with the later keys of
// its file.
const maxTOMLCost = 400_000_000

// checkKeys rejects large mappings, and repeated keys, for each pair of which the decoder would report an error.
func checkKeys(n *yaml.Node) error {
	isMapping, lines := n.Kind == yaml.MappingNode, map[string]int{}
	if isMapping && len(n.Content) > 2*maxKeys {
		return fmt.Errorf("line %d: the mapping has more than %d keys; split it into several files", n.Line, maxKeys)
	}

	for i, child := range n.Content {
		if isMapping && i%2 == 0 {
			if first, repeated := lines[child.Value]; repeated {
				return fmt.Errorf("line %d: mapping key %.100q already defined at line %d",
					child.Line, child.Value, first)
			}
			lines[child.Value] = child.Line
		}
		if err := checkKeys(child); err != nil {
			return err
		}
	}
	return nil
}

// entries returns the entries of a mapping with their keys in lower case. ok is false if v is another kind of value.
func entries(v any) (all map[string]any, ok bool) {
	byKey := map[string]any{}
	switch v := v.(type) {
	case nil:
	case map[string]any:
		byKey = v
	case map[any]any:
		for key, value := range v {
			byKey[fmt.Sprint(key)] = value
		}
	default:
		return nil, false
	}
	all = make(map[string]any, len(byKey))
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		all[strings.ToLower(key)] = byKey[key]
	}
	return all, true
}

// flatten adds a value to options, in the form that a service tag would have. The elements of a list are separated by
// commas, or by newlines if they are regular expressions that contain commas.
func (p *parser) flatten(options map[string]string, key string, v any) error {
	if p.size += len(key); p.size > state.MaxTraefikConfigBytes {
		return errTooLarge
	}
	if list, isList := v.([]any); isList {
		var texts []string
		for _, item := range list {
			texts = append(texts, scalar(item))
			if p.size += len(texts[len(texts)-1]) + 1; p.size > state.MaxTraefikConfigBytes {
				return errTooLarge
			}
		}
		options[key] = strings.Join(texts, ",")
		if slices.ContainsFunc(texts, func(t string) bool { return strings.Contains(t, ",") }) &&
			strings.HasSuffix(key, "regex") {
			options[key] = strings.Join(texts, "\n") + "\n"
		}
		return nil
	}
	children, isMap := entries(v)
	switch {
	case v == nil || !isMap:
		options[key] = scalar(v)
		p.size += len(options[key])
	case len(children) == 0:
		options[key] = "true"
	}
	for name, child := range children {
		if err := p.flatten(options, key+"."+name, child); err != nil {
			return err
		}
	}
	return nil
}

func scalar(v any) string {
	switch v := v.(type) {
	case nil:
		return ""
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case []any, map[string]any, map[any]any:
		return "(a nested value)"
	}
	return strings.TrimSpace(fmt.Sprint(v))
}
