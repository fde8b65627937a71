package compose

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/drover-io/drover/internal/textfile"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/hcltext"
	"github.com/drover-io/drover/jobspecs/sops"
)

// decode converts the file's text to UTF-8.
func (s *Source) decode() (err error) {
	if s.Text, err = textfile.Decode(s.Text); err != nil {
		return fmt.Errorf("%s: %w", s.Name, err)
	}
	return nil
}

// check returns an error that names the file's kind if it is not a Compose file.
func (s Source) check() error {
	text := s.Text
	switch kind := hcltext.Kind(text); {
	case len(bytes.TrimSpace(text)) == 0:
		return fmt.Errorf("%s: the file is empty", s.Name)
	case sops.IsYAML(text) && sops.IsEncrypted(text):
		return fmt.Errorf("%s: a Compose file cannot be encrypted with SOPS; move its secrets to an encrypted .env "+
			"or env_file", s.Name)
	case hcltext.IsYAML(text) && servicesKey.Match(text): // it may embed another format
		return nil
	case kind != "" && kind != "a Compose file" && kind != "a YAML file":
		return fmt.Errorf("%s: this is %s, not a Compose file", s.Name, kind)
	case kind != "":
		return nil
	}
	file, diags := hclsyntax.ParseConfig(text, s.Name, hcl.InitialPos)
	if diags.HasErrors() {
		return nil
	}
	switch kind := hcltext.KindOf(file.Body.(*hclsyntax.Body)); kind {
	case "":
		return nil
	case hcltext.JobFile:
		return fmt.Errorf("%s: this is already a job file; run it: %s", s.Name, wording.Command("job run", "", s.Name))
	default:
		return fmt.Errorf("%s: this is %s, not a Compose file", s.Name, kind)
	}
}

var (
	unknownKey   = regexp.MustCompile(`^validating (.+?):\s+(?:(\S+) false schema|(\S*) ?additional properties '([^']+)'.*)$`)
	servicesKey  = regexp.MustCompile(`(?m)^services:`)
	badEnvLine   = regexp.MustCompile(`(?s)failed to read (.+?): (?:line (\d+): |(?i:invalid template))`)
	noBreakSpace = regexp.MustCompile(`(?m)^ *([\w.-]+:|-)?\x{a0}`)
	noEnvFile    = regexp.MustCompile(`env file (.+?) not found: `)
	otherType    = regexp.MustCompile(`cannot override (services\.\S+)$`)
	tabbed       = regexp.MustCompile(`(?m)^ *\t`)
	yamlLine     = regexp.MustCompile(`^failed to parse (.+?): yaml: (?:construct errors:\s+line \d+: )?` +
		`(?:while .* at )?line (\d+)(?:, column \d+)?: (.*)$`)
)

// explain rewrites an error of the Compose library in the style of Drover's other file errors, with a position and a
// suggested fix.
func (in Input) explain(err error) error {
	if sops.LacksKey(err) { // it names its file, and callers test for it
		return err
	}

	text := strings.TrimSuffix(masked(withoutEnvLine(err).Error()), ": invalid compose project")
	for _, f := range in.Files {
		if at := tabbed.FindIndex(f.Text); at != nil && strings.HasPrefix(text, "failed to parse "+f.Name) {
			return fmt.Errorf("%s:%d: the line is indented with a tab; YAML allows only spaces", f.Name, f.line(at[0]))
		}
		if at := noBreakSpace.FindIndex(f.Text); at != nil && strings.HasPrefix(text, "failed to parse "+f.Name) {
			return fmt.Errorf("%s:%d: the line has a no-break space; replace it with a space", f.Name, f.line(at[0]))
		}
	}
	if m := unknownKey.FindStringSubmatch(text); m != nil {
		keyPath := m[2]
		if keyPath == "" {
			keyPath = strings.TrimPrefix(m[3]+"."+m[4], ".")
		}
		return in.unknownKeyError(m[1], keyPath)
	}
	if m := otherType.FindStringSubmatch(text); m != nil {
		return fmt.Errorf("%s: %s has another type than the value that it overrides; write both in the same form",
			in.position(m[1]), strings.TrimPrefix(m[1], "services."))
	}
	if m := noEnvFile.FindStringSubmatch(text); m != nil {
		return in.missingEnvFileError(m[1])
	}
	if m := yamlLine.FindStringSubmatch(text); m != nil {
		return fmt.Errorf("%s:%s: %s", m[1], m[2], m[3])
	}
	text = strings.TrimPrefix(strings.TrimPrefix(text, "validating "), "decoding failed due to the following error(s):")
	text = strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == '\n' }), "; ")
	if name := in.Files[0].Name; !strings.Contains(text, name) {
		text = name + ": " + text
	}
	return errors.New(text)
}

func (s Source) line(offset int) int { return 1 + bytes.Count(s.Text[:offset], []byte("\n")) }

// withoutEnvLine replaces the syntax error of an env file, in which the library quotes what may be a password.
func withoutEnvLine(err error) error {
	m := badEnvLine.FindStringSubmatch(err.Error())
	if m == nil {
		return err
	}
	return fmt.Errorf("%s: invalid line; write NAME=value in UTF-8, close all quotes, and put a value that contains $ "+
		"in single quotes", strings.TrimSuffix(m[1]+":"+m[2], ":"))
}

// missingEnvFileError returns the error for an env_file that does not exist. It points to a sample file if the project
// has one.
func (in Input) missingEnvFileError(path string) error {
	advice := "create it; it may be empty"
	if samples, _ := filepath.Glob(path + ".*"); len(samples) > 0 {
		advice = "create it from " + filepath.Base(samples[0])
	}
	return fmt.Errorf("%s: env_file %s does not exist; %s", in.Files[0].Name, filepath.Base(path), advice)
}

// unknownKeyError returns the error for a key that the Compose specification does not define.
func (in Input) unknownKeyError(file, keyPath string) error {
	parts := strings.Split(keyPath, ".")
	key := parts[len(parts)-1]
	block := strings.Join(parts[:len(parts)-1], ".")
	known := []string{"name", "services", "networks", "volumes", "configs", "secrets", "include"}
	isService := len(parts) == 3 && parts[0] == "services"
	if isService {
		known = append(sorted(sectionOf("services").ByName), extensionKey)
	}
	message := fmt.Sprintf("unknown key %q", key)
	if block != "" {
		message += " in " + block
	}
	if isService && new(extension).fields()[key] != nil {
		message += "; move it below " + extensionKey
	} else if near := wording.Nearest(key, known); near != "" && near != key {
		message += fmt.Sprintf("; did you mean %q?", near)
	} else {
		message += "; custom keys must start with x-"
	}
	for _, f := range in.Files {
		for _, root := range documentsIn(f.Text) {
			if key, _ := lookUp(root, keyPath); key != nil && f.Name == file {
				file = fmt.Sprintf("%s:%d", file, key.Line)
			}
		}
	}
	return fmt.Errorf("%s: %s", file, message)
}

// refuse makes the conversion fail because of a key, such as "web.pid". The conversion continues, so that all refusals
// are reported together. Identical ones for several keys are merged.
func (c *converter) refuse(at, problem, fix string) { c.refusals.Add(at, problem+"; "+fix) }

// refuseToApply refuses a key if the job would run at once. The user can edit a job file, so that gets a note with the
// outcome instead.
func (c *converter) refuseToApply(at, problem, outcome, fix string) {
	if c.in.Apply {
		c.refuse(at, problem, fix)
		return
	}
	c.note(at, problem+", so "+outcome+"; "+fix)
}

// refusal returns an error that lists the refused keys, or nil if there are none.
func (c *converter) refusal() error {
	var errs []error
	for _, n := range c.refusals.List() {
		first, _, _ := strings.Cut(n.At, ", ")
		keys := listElement.ReplaceAllString(n.At, "")
		errs = append(errs, fmt.Errorf("%s: %s: %s", c.in.position(first), keys, masked(n.Text)))
	}

	// Each directory has one refusal.
	outside := slices.Compact(slices.Sorted(slices.Values(c.outside)))
	if len(outside) > 0 && len(outside) == len(errs) {
		return &OutsidePathsError{Paths: outside, err: errors.Join(errs...)}
	}
	return errors.Join(errs...)
}
