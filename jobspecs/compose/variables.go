package compose

import (
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
)

// variables tracks the variables that the Compose files use. Job files are stored and shared, so secret values are not
// written to them. Each secret becomes an input variable instead.
type variables struct {
	unset   map[string]bool
	secrets map[string]string // values by input variable name
}

// secretMarker matches the placeholder for a secret, which stays in a string until the string is written.
var secretMarker = regexp.MustCompile("\ue000([^\ue001]*)\ue001")

// mark records a secret's value and returns its placeholder.
func (v *variables) mark(name, value string) string {
	name = strings.ToLower(name)
	v.secrets[name] = value
	return "\ue000" + name + "\ue001"
}

// substitute interpolates variables as the library does, but replaces secrets with placeholders and records unset
// variables.
func (v *variables) substitute(text string, values template.Mapping) (string, error) {
	lookup := func(name string) (string, bool) {
		value, found := values(name)
		if found && value != "" && isSecret(name) {
			value = v.mark(name, value)
		}
		return value, found
	}
	replace := func(expr string, values template.Mapping, cfg *template.Config) (string, error) {
		value, found, err := template.DefaultReplacementAppliedFunc(expr, values, cfg)
		if !found && err == nil {
			v.unset[strings.Trim(expr, "${}")] = true
		}
		return value, err
	}
	return template.SubstituteWithOptions(text, lookup, template.WithReplacementFunction(replace),
		template.WithoutLogging)
}

// isSecret reports whether a variable's name suggests a secret.
func isSecret(name string) bool {
	name = strings.ToUpper(name)
	for _, end := range []string{"PASSWORD", "PASSWD", "PASS", "SECRET", "TOKEN", "_KEY", "_PW"} {
		if strings.HasSuffix(name, end) {
			return true
		}
	}
	return false
}

// isPassword reports whether a value could be a password, as opposed to a flag or the path of a password file.
func isPassword(value string) bool {
	return len(value) > 3 && value[0] != '/' && value != "true" && value != "false"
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

// urlWithPassword matches a URL that contains a password.
var urlWithPassword = regexp.MustCompile(`://[^/\s:@]*:[^/\s@\x{e000}]+@`)

// notePlainSecrets adds a note for passwords that appear literally in the Compose files, and therefore in the job file.
func (c *converter) notePlainSecrets() {
	var names []string
	for _, g := range c.groups {
		for _, s := range g.services {
			for _, name := range sorted(s.Environment) {
				v := s.Environment[name]
				if v != nil && !secretMarker.MatchString(*v) && (isSecret(name) && isPassword(*v) ||
					urlWithPassword.MatchString(*v)) {
					names = append(names, s.Name+"."+name)
				}
			}
		}
	}
	if len(names) > 0 {
		fix := "use ${NAME_PASSWORD} in the Compose file, put the value in .env, and convert again"
		if c.in.standalone() {
			fix = "store them as variables, and read them from a secret block"
		}
		c.note("environment", "the job file contains the same plaintext passwords as the Compose file: "+
			strings.Join(names, ", ")+"; to remove them, "+fix)
	}
}
