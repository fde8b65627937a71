package compose

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs/credentials"
)

// variables tracks the variables that the Compose files use. Job files are stored and shared, so secret values are not
// written to them. Each secret becomes an input variable instead, or with Input.Apply, an item of a cluster variable.
type variables struct {
	isNamed bool // the environment or a file names the project

	apply   bool
	unset   map[string]bool
	logins  map[string]bool   // see loginVariables
	secrets map[string]string // values by the name in their placeholder

	expanded map[string]bool    // the results of interpolations that inserted a value
	imported map[[2]string]bool // the services and environment variables whose values are not in the Compose files
	paths    portablePaths

	fromFile map[[2]string]bool // those of imported that an env_file sets
	inserted map[string]string  // the values that were inserted into the Compose files, with placeholders

	ledger
	uses        map[string]*variableUse
	substituted []string // the variables of the last text that substitute has read
	sources     map[string]source
	sharedFiles map[string]bool // the names of the files with the project's variables that Git tracks
	hasLocalEnv bool            // there is another such file

	decrypt   func(name string, text []byte) ([]byte, error)
	encrypted map[string]bool // the placeholders whose values, or parts of them, were encrypted

	environ     types.Mapping    // of the process
	undecrypted map[string]error // why a file is read like a plain one, by path

	unattended bool               // see Input.SetCommand
	missing    map[string]string  // see require
	stored     map[string]bool    // see findStored
	withStored map[string]bool    // the results of interpolations that inserted one of those
	private    map[[2]string]bool // the services and environment variables that have one of those
}

func (in Input) newVariables() *variables {
	return &variables{
		ledger: in.newLedger(), uses: map[string]*variableUse{}, sources: map[string]source{},
		sharedFiles: map[string]bool{}, apply: in.Apply, unset: map[string]bool{}, secrets: map[string]string{},
		expanded: map[string]bool{}, imported: map[[2]string]bool{}, paths: portablePaths{},
		fromFile: map[[2]string]bool{}, inserted: map[string]string{},
		encrypted: map[string]bool{}, missing: map[string]string{}, stored: map[string]bool{},
		withStored: map[string]bool{}, private: map[[2]string]bool{}, undecrypted: map[string]error{},
		logins: in.loginVariables(),
	}
}

const markerStart, markerEnd = "\ue000", "\ue001"

var (
	// secretMarker matches the placeholder for a secret, which stays in a string until the string is written.
	secretMarker = regexp.MustCompile(markerStart + `(\w+)` + markerEnd)
	// shownMarker also matches a placeholder that a message has quoted.
	shownMarker = regexp.MustCompile(`(?:\x{e000}|\\ue000)(\w+)(?:\x{e001}|\\ue001)`)

	notIdentifier = regexp.MustCompile(`\W|^\d`)
)

func placeholder(name string) string { return markerStart + name + markerEnd }
func identifier(name string) string  { return notIdentifier.ReplaceAllString(name, "_") }

// masked replaces the placeholders in a message with the names of their variables.
func masked(text string) string { return shownMarker.ReplaceAllString(text, "$${$1}") }

// addUnique adds a value under a name, which gets a number if it has another value. It returns the name.
func addUnique(values map[string]string, base, value string) string {
	name := base
	for n := 2; values[name] != "" && values[name] != value; n++ {
		name = fmt.Sprintf("%s_%d", base, n)
	}
	values[name] = value
	return name
}

// mark records a secret's value and returns its placeholder.
func (v *variables) mark(name, value string) string {
	if !v.apply {
		name = strings.ToLower(name)
	}
	marked := placeholder(addUnique(v.secrets, identifier(name), v.reveal(value)))
	if v.hasEncrypted(value) {
		v.encrypted[marked] = true
	}
	return marked
}

// reveal replaces the placeholders in text with their secrets.
func (v *variables) reveal(text string) string {
	return secretMarker.ReplaceAllStringFunc(text, func(marked string) string {
		return cmp.Or(v.secrets[secretMarker.FindStringSubmatch(marked)[1]], marked)
	})
}

// hide returns a variable's value with placeholders for its secrets.
func (v *variables) hide(name, value string) string {
	switch {
	case v.apply && v.logins[name] && hashedLogins.MatchString(value):
	case v.apply:
		return replacePasswords(name, value, func(password string) string { return v.mark(name, password) })
	case credentials.IsObvious(name, value):
		return v.mark(name, value)
	}
	return value
}

// substitute interpolates variables as the library does, but replaces secrets with placeholders and records unset
// variables.
func (v *variables) substitute(text string, values template.Mapping) (string, error) {
	inserted, insertsStored := false, false
	values = v.using(values)
	v.substituted = nil
	lookup := func(name string) (string, bool) {
		value, found := values(name)
		v.substituted = append(v.substituted, name)
		if value = v.hide(name, value); value != "" {
			inserted, v.inserted[name] = true, value
		}
		insertsStored = insertsStored || v.stored[name]
		return value, found
	}
	replace := func(expr string, values template.Mapping, cfg *template.Config) (string, error) {
		value, found, err := template.DefaultReplacementAppliedFunc(expr, values, cfg)
		if !found && err == nil {
			v.unset[strings.Trim(expr, "${}")] = true
		}
		return value, err
	}

	out, err := template.SubstituteWithOptions(text, lookup, template.WithReplacementFunction(replace),
		template.WithoutLogging)
	for _, name := range v.substituted {
		v.useOf(name).texts = append(v.useOf(name).texts, out)
	}
	if inserted {
		v.expanded[out] = true
	}
	if insertsStored {
		v.withStored[out] = true
	}
	v.requireReferences(text, values, err)
	return out, err
}

// splitAgain corrects a command that was written as one string. Compose splits it after inserting the variables, so
// the spaces, quotes and backslashes of a secret count.
func (c *converter) splitAgain(at string, words types.ShellCommand) types.ShellCommand {
	v := c.variables
	if !slices.ContainsFunc(words, secretMarker.MatchString) {
		return words
	}

	for _, text := range sorted(v.expanded) {
		var marked, plain types.ShellCommand
		isElement := slices.Contains(words, text) // of a list, which is not split
		if isElement || marked.DecodeMapstructure(text) != nil || !slices.Equal(marked, words) ||
			plain.DecodeMapstructure(v.reveal(text)) != nil {
			continue
		}

		if strings.Contains(v.reveal(text), api.ReferenceWords) {
			c.refuse(at, "inserts a kept secret with spaces, quotes or similar, which would change how it is split",
				"write the command as a list")
		}

		for i, word := range plain {
			if k := slices.IndexFunc(words, func(w string) bool { return v.reveal(w) == word }); k >= 0 {
				plain[i] = words[k]
			} else if word != "" {
				plain[i] = v.mark("ARGUMENT", word)
			}
		}
		return plain
	}
	return words
}

// noteUnset adds a note for the variables that have neither a value nor a default.
func (c *converter) noteUnset() {
	if len(c.variables.unset) == 0 {
		return
	}

	fix := "to set a value, use .env or the environment"
	if c.in.standalone() {
		fix = "set it in the job file, or read it from a secret block"
	}
	c.note("variables", "no value for "+strings.Join(sorted(c.variables.unset), ", ")+
		": an empty string is used, as in Compose; "+fix)
}

// declare writes an input variable for each secret, and adds a note on how to set them.
func (c *converter) declare(top *body) {
	names := sorted(c.variables.secrets)
	if len(names) == 0 {
		return
	}
	run := "drover job run"
	for _, name := range names {
		v := top.Block("variable", name)
		v.SetExpr("type", "string")
		v.Set("sensitive", true)
		run += " --var " + name + "=…"
	}
	c.note("environment",
		"secrets became input variables and are not stored in the job file: set them when you run the job",
		run+" "+c.project.Name+".nomad.hcl")
}

// notePlainSecrets adds a note for passwords that appear literally in the job file.
func (c *converter) notePlainSecrets() {
	var names, imported []string
	for _, g := range c.groups {
		for _, s := range g.services {
			for _, name := range sorted(s.Environment) {
				v := s.Environment[name]
				switch {
				case v == nil || secretMarker.MatchString(*v) || !hasPassword(name, *v):
				case c.variables.imported[[2]string{s.Name, name}]:
					imported = append(imported, s.Name+"."+name)
				default:
					names = append(names, s.Name+"."+name)
				}
			}
		}
	}

	if len(imported) > 0 {
		c.note("environment", "the job contains plaintext passwords from env files or the environment: "+
			strings.Join(imported, ", ")+"; `drover apply` stores them as secrets instead")
	}
	if len(names) > 0 {
		fix := "use ${NAME_PASSWORD} in the Compose file, put the value in .env, and use `drover apply`"
		if c.in.standalone() {
			fix = "store them as variables, and read them from a secret block"
		}
		c.note("environment", "the job contains the same plaintext passwords as the Compose file: "+
			strings.Join(names, ", ")+"; to remove them, "+fix)
	}
}
