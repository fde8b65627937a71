package sops

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// maxPathBytes limits the keys above a value, which are matched and authenticated again for each value.
const maxPathBytes = 1024

// Documents is a decrypted YAML or JSON file.
type Documents struct {
	Roots []*yaml.Node // without the metadata, and with the line numbers of the encrypted file

	d         *decrypter
	documents []*yaml.Node
	decrypted map[*yaml.Node]bool
}

// HasDecrypted reports whether a value in a node was encrypted.
func (t *Documents) HasDecrypted(n *yaml.Node) bool {
	return t.decrypted[n] || slices.ContainsFunc(n.Content, t.HasDecrypted)
}

// DecryptDocuments decrypts a YAML or JSON file. One MAC covers all its documents.
func (k *Keys) DecryptDocuments(text []byte) (*Documents, error) {
	t := &Documents{decrypted: map[*yaml.Node]bool{}}
	meta, err := t.parse(text)
	if err != nil {
		return nil, err
	}
	if t.d, err = k.newDecrypter(meta); err != nil {
		return nil, err
	}

	for _, document := range t.documents {
		if _, err := t.walk(document, nil); err != nil {
			return nil, err
		}
	}
	if err := t.d.verify(); err != nil {
		return nil, err
	}
	return t, nil
}

// parse reads the documents, and removes their metadata. It returns that of the first.
func (t *Documents) parse(text []byte) (meta metadata, err error) {
	if len(text) > MaxBytes {
		return meta, errTooLarge
	}

	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")) // CRLF would add empty lines to comments
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		document := new(yaml.Node)
		if err := decoder.Decode(document); errors.Is(err, io.EOF) {
			return meta, nil
		} else if err != nil {
			return meta, fmt.Errorf("the encrypted file is invalid: %w; %s", err, restoreAdvice)
		}

		root := document.Content[0]
		for i := 0; root.Kind == yaml.MappingNode && i < len(root.Content); i += 2 {
			if root.Content[i].Value != "sops" {
				continue
			}
			if len(t.Roots) == 0 && root.Content[i+1].Decode(&meta) != nil {
				return meta, errNoMetadata
			}

			// SOPS writes the last comment of a document above the metadata.
			document.FootComment = cmp.Or(root.Content[i].HeadComment, document.FootComment)
			root.Content = slices.Delete(root.Content, i, i+2)
			break
		}
		t.documents, t.Roots = append(t.documents, document), append(t.Roots, root)
	}
}

// walk decrypts the values and comments in a node. SOPS turns a comment in a list into an element, for which walk
// returns true.
func (t *Documents) walk(n *yaml.Node, path []string) (isComment bool, err error) {
	t.decryptComments(n, path)

	switch n.Kind {
	case yaml.ScalarNode:
		return t.decryptScalar(n, path)
	case yaml.MappingNode:
		return false, t.walkMapping(n, path)
	case yaml.AliasNode:
		return false, fmt.Errorf("line %d has an alias, which SOPS does not write; %s", n.Line, restoreAdvice)
	}

	var kept []*yaml.Node
	comments := ""
	for _, child := range n.Content {
		isComment, err := t.walk(child, path)
		switch {
		case err != nil:
			return false, err
		case isComment:
			comments += "#" + strings.ReplaceAll(child.Value, "\n", " ") + "\n"
		default:
			child.HeadComment, comments = strings.TrimSpace(comments+child.HeadComment), ""
			kept = append(kept, child)
		}
	}
	n.Content = kept
	return false, nil
}

func (t *Documents) walkMapping(n *yaml.Node, path []string) error {
	for i := 0; i < len(n.Content); i += 2 {
		key, below := n.Content[i], append(slices.Clip(path), n.Content[i].Value)
		if key.Kind != yaml.ScalarNode || len(strings.Join(below, ":")) > maxPathBytes {
			return fmt.Errorf("the keys above the value in line %d must be text of at most %d bytes", key.Line,
				maxPathBytes)
		}

		t.decryptComments(key, below)
		isComment, err := t.walk(n.Content[i+1], below)
		if err != nil {
			return err
		}
		if isComment { // the MAC does not cover it
			return errDamaged
		}
	}
	return nil
}

func (t *Documents) decryptComments(n *yaml.Node, path []string) {
	for _, comment := range []*string{&n.HeadComment, &n.LineComment, &n.FootComment} {
		*comment = t.d.comment(path, *comment)
	}
}

func (t *Documents) decryptScalar(n *yaml.Node, path []string) (isComment bool, err error) {
	var value any
	if n.Decode(&value) != nil {
		return false, errDamaged
	}
	if value == nil {
		return false, nil
	}
	if !t.d.isEncrypted(path, n.Value) {
		t.d.addPlain(macText(value))
		return false, nil
	}

	plain, kind, err := t.d.decrypt(path, n.Value, n.Line)
	if err != nil || kind == "comment" {
		n.Value = plain
		return true, err
	}

	// The errors of the parsers would quote the value.
	var typed yaml.Node
	if value, err = typedValue(plain, kind); err != nil {
		return false, errDamaged
	}
	if startsWithSpace := strings.TrimLeft(plain, " \t\n") != plain; startsWithSpace || typed.Encode(value) != nil {
		typed.SetString(plain) // the encoder gets the indentation of such a block wrong
		typed.Style = yaml.DoubleQuotedStyle
	}
	n.Tag, n.Value, n.Style = typed.Tag, typed.Value, typed.Style
	t.decrypted[n] = plain != ""
	return false, nil
}

func typedValue(plain, kind string) (any, error) {
	switch kind {
	case "str", "bytes":
		return plain, nil
	case "int":
		return strconv.Atoi(plain)
	case "float":
		return strconv.ParseFloat(plain, 64)
	case "bool":
		return strconv.ParseBool(plain)
	case "time":
		return time.Parse(time.RFC3339Nano, plain)
	}
	return nil, errDamaged
}

// macText returns the form in which a value is part of the MAC.
func macText(value any) string {
	switch value := value.(type) {
	case bool:
		return map[bool]string{true: "True", false: "False"}[value]
	case float64:
		return strconv.FormatFloat(value, 'f', -1, 64)
	case time.Time:
		return value.Format(time.RFC3339Nano)
	}
	return fmt.Sprint(value)
}

var errNotWritable = errors.New("the decrypted values cannot be written in the file's format")

func (t *Documents) yaml() ([]byte, error) {
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	for _, document := range t.documents {
		if encoder.Encode(document) != nil {
			return nil, errNotWritable
		}
	}
	err := encoder.Close()
	return out.Bytes(), err
}

func (t *Documents) json() ([]byte, error) {
	var compact, out bytes.Buffer
	if writeJSON(&compact, t.Roots[0]) != nil || json.Indent(&out, compact.Bytes(), "", "\t") != nil {
		return nil, errNotWritable
	}
	return append(bytes.TrimSpace(out.Bytes()), '\n'), nil
}

// writeJSON writes a node with its keys in their order, which a map would lose.
func writeJSON(out *bytes.Buffer, n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		var value any
		if err := n.Decode(&value); err != nil {
			return err
		}
		return json.NewEncoder(out).Encode(value)
	}

	brackets, separators := "[]", ",,"
	if n.Kind == yaml.MappingNode {
		brackets, separators = "{}", ",:"
	}
	out.WriteByte(brackets[0])
	for i, child := range n.Content {
		if i > 0 {
			out.WriteByte(separators[i%2])
		}
		if err := writeJSON(out, child); err != nil {
			return err
		}
	}
	return out.WriteByte(brackets[1])
}
