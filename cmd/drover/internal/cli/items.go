package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/drover-io/drover/state"
)

// ReadItems parses the items of a variable from command line arguments. With trim, a single line from - loses its
// newline.
func (a *App) ReadItems(args []string, trim bool) (map[string]string, error) {
	items, piped := map[string]string{}, 0
	for _, arg := range args {
		if value := arg[strings.Index(arg, "=")+1:]; value == "-" || value == "@-" {
			piped++
		}
		if piped > 1 {
			return nil, errors.New("only one item can be read from standard input")
		}
		if err := a.readItem(arg, items, trim); err != nil {
			return nil, err
		}
	}
	return items, nil
}

// readItem adds the item in arg to items, or all items of a JSON file if arg names one.
func (a *App) readItem(arg string, items map[string]string, trim bool) error {
	name, value, pair := strings.Cut(arg, "=")
	if !pair {
		name, value = "", arg
	}
	from, file := strings.CutPrefix(value, "@")
	switch {
	case pair && name == "":
		return fmt.Errorf("%q: the item name is missing; expected name=value", arg)
	case value == "-":
		file = true
	case !pair && !file:
		return fmt.Errorf("invalid item %q; expected name=value, name=@file or name=-", arg)
	}
	if !file {
		if escaped, ok := strings.CutPrefix(value, `\@`); ok {
			value = "@" + escaped
		}
		items[name] = value
		return nil
	}
	if !pair {
		return a.readItemsFile(arg, from, items)
	}

	text, err := a.ReadInput(from, state.MaxVariableBytes)
	if err != nil {
		return err
	}
	if !utf8.Valid(text) {
		return fmt.Errorf("item %s: %s is not valid UTF-8 text; encode it: base64 -w0 %s", name, from, from)
	}

	items[name] = string(text)
	if line, ok := onlyLine(string(text)); ok && trim && value == "-" {
		items[name] = line
	} else if ok && value != "@-" {
		fmt.Fprintf(a.Err, "Warning: item %s ends with a newline. To omit it, pipe it into `drover var set` as %s=-\n",
			name, name)
	}
	return nil
}

// readItemsFile adds the items of the JSON file at path, which arg has named.
func (a *App) readItemsFile(arg, path string, items map[string]string) error {
	text, err := a.ReadText(path, state.MaxVariableBytes)
	if err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(text), &items); err != nil {
		return fmt.Errorf("%s: expected a JSON object of strings: %w", arg, err)
	}
	return nil
}

// onlyLine returns text without its line ending, and whether it is one complete line.
func onlyLine(text string) (string, bool) {
	line, rest, ended := strings.Cut(text, "\n")
	return strings.TrimSuffix(line, "\r"), ended && rest == ""
}
