package compose

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
)

// With Input.SetCommand, no user sees the notes, and the environment is a cluster variable.

// bareReference matches an escaped dollar sign, or a reference that has no default.
var bareReference = regexp.MustCompile(`\$\$|\$[A-Za-z_]\w*|\$\{[A-Za-z_]\w*\}`)

const gapStart, gapEnd = "\ue002", "\ue003"

// gapMarker matches the place of an unset variable.
var gapMarker = regexp.MustCompile(gapStart + `([^` + gapEnd + `]*)` + gapEnd)

// barePrefix starts the names that renameBare gives to those references.
const barePrefix = "DROVER_BARE__"

// renameBare lets a lookup tell the references without a default from the others, which the library does not.
func renameBare(text string) string {
	return bareReference.ReplaceAllStringFunc(text, func(reference string) string {
		if reference == "$$" {
			return reference
		}
		name := strings.TrimLeft(reference, "${")
		return strings.TrimSuffix(reference, name) + barePrefix + name
	})
}

// markingBare returns a lookup for the result of renameBare, which yields a gapMarker for an unset variable.
func markingBare(lookups ...func(string) (string, bool)) func(string) (string, bool) {
	return func(name string) (string, bool) {
		name, isBare := strings.CutPrefix(name, barePrefix)
		for _, lookup := range lookups {
			if value, found := lookup(name); found {
				return value, true
			}
		}

		if isBare {
			return gapStart + name + gapEnd, true
		}
		return "", false
	}
}

func gapsIn(text string) (names []string) {
	for _, m := range gapMarker.FindAllStringSubmatch(text, -1) {
		names = append(names, m[1])
	}
	return names
}

// unsetReferences returns the variables without a value or a default that an env file inserts.
func (s Source) unsetReferences(format string, earlier types.Mapping, lookup dotenv.LookupFn) []string {
	own := types.Mapping{}
	s.Text = []byte(renameBare(string(normalizeEnv(s.Text))))
	_ = s.readEnv(format, own, markingBare(lookup, own.Resolve, earlier.Resolve)) // the caller's reading reports it
	return gapsIn(strings.Join(own.Values(), ""))
}

// require records that a file lacks variables. file is "" for the Compose files.
func (v *variables) require(file string, names ...string) {
	for _, name := range names {
		if _, known := v.missing[name]; v.unattended && !known {
			v.missing[name] = file
		}
	}
}

// requireReferences records the variables that a value of a Compose file lacks. err is that of its interpolation.
func (v *variables) requireReferences(text string, values template.Mapping, err error) {
	if !v.unattended {
		return
	}

	if required, ok := errors.AsType[*template.MissingRequiredError](err); ok {
		v.require("", required.Variable)
	}
	out, _ := template.SubstituteWithOptions(renameBare(text), markingBare(values), template.WithoutLogging)
	v.require("", gapsIn(out)...)
}

// missingError returns the error for the variables of require, or nil. included lists further Compose files.
func (in Input) missingError(missing map[string]string, included []string) error {
	if len(missing) == 0 {
		return nil
	}

	files := slices.Clone(in.Files)
	for _, name := range included {
		text, _ := os.ReadFile(name) // loading reports the error
		files = append(files, Source{Name: name, Text: text})
	}

	var lines []string
	for _, name := range sorted(missing) {
		file := missing[name]
		if file == "" {
			file = firstUse(files, name)
		}
		lines = append(lines, file+": the variable "+name+" is not set")
	}
	return fmt.Errorf("%s\n  To fix that, %s. To allow an empty value, write ${NAME:-}", strings.Join(lines, "\n"),
		in.setAdvice(sorted(missing)...))
}

// firstUse returns the file and line that refer to a variable, or pass it on in the key environment.
func firstUse(files []Source, name string) string {
	name = regexp.QuoteMeta(name)
	use := regexp.MustCompile(`(?m)^[^#\n]*(\$\{?` + name + `\b|\b` + name + `["':]?[ \t]*(\r?$|[,\]}]))`)
	for _, f := range files {
		if at := use.FindIndex(f.Text); at != nil {
			return fmt.Sprintf("%s:%d", f.Name, f.line(at[0]))
		}
	}
	return files[0].Name + " or a file that it extends"
}

// setAdvice tells how to give variables a value.
func (in Input) setAdvice(names ...string) string {
	if in.SetCommand == "" {
		return "set it in .env or in the environment"
	}
	return fmt.Sprintf("run `%s %s=…`, or commit a .env file, with secrets encrypted by SOPS", in.SetCommand,
		strings.Join(names, "=… "))
}

// findStored records the variables whose values come from the cluster, directly or through .env.
func (v *variables) findStored(environ, fromFiles types.Mapping) {
	stored := environ.Clone()
	maps.DeleteFunc(stored, func(name, value string) bool {
		isSetting := name == "PWD" || strings.HasPrefix(name, "COMPOSE_")
		return !v.unattended || isSetting || len(value) < minCopiedSecret
	})

	secrets := slices.Collect(maps.Values(stored))
	for name, value := range environ.Clone().Merge(fromFiles) {
		if slices.ContainsFunc(secrets, func(s string) bool { return strings.Contains(value, s) }) {
			v.stored[name] = true
		}
	}
}

// hasStored reports whether an entry of the key environment has such a value.
func (v *variables) hasStored(name, value string, passed bool) bool {
	return value != "" && ((passed && v.stored[name]) || v.withStored[value] || v.withStored[name+"="+value])
}
