package jobchange

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/state"
)

// Items returns the items of a stored env file, or nil if the reader may not learn their names and which are equal.
type Items func(path string) map[string]string

// envFileLabel is the label of the secret block through which `drover deploy` and Compose projects pass env files.
const envFileLabel = "env_file"

// secret is a secret block or a secret file of a Compose project. A job stores both as templates.
type secret struct {
	path    string   // of its variable
	names   []string // of the environment variables that it sets explicitly
	options string   // its templates without the path
}

var (
	blockFile = regexp.MustCompile(`^secrets/(?:([\w-]+)\.json|\.([\w-]+)\.(?:env|files))$`)
	blockText = regexp.MustCompile(`^\{\{ (?:if nomadVarExists|droverSecret\w+|(?:range [^=]+= )?nomadVar) "([^"]+)"`)
	fileText  = regexp.MustCompile(`^\{\{ (?:index )?\(nomadVar "([^"]+)"\)(?:\.value| "value[^{}]*) }}$`)

	envCall   = regexp.MustCompile(`droverSecretEnv "[^"]+" \w+ "[^"]+"(.*?) }}`)
	envPair   = regexp.MustCompile(` "([^"]+)" "[^"]*"`)
	plainPair = regexp.MustCompile(`([^\s=}]+)=\{\{ index \(nomadVar `)
)

// secretsOf returns the secrets of a task by their settings, and records in generated which templates they consist of.
func secretsOf(t *state.Task, generated map[string]bool) map[string]*secret {
	secrets := map[string]*secret{}
	for _, template := range t.Templates {
		setting, path := classify(t, template)
		if was, known := generated[template.DestPath]; was || !known {
			generated[template.DestPath] = setting != ""
		}
		if setting == "" {
			continue
		}

		s := cmp.Or(secrets[setting], &secret{path: path})
		pairs := strings.Join(submatches(envCall, template.EmbeddedTmpl), "")
		s.names = slices.Concat(s.names, submatches(envPair, pairs), submatches(plainPair, template.EmbeddedTmpl))

		template.EmbeddedTmpl = strings.ReplaceAll(template.EmbeddedTmpl, `"`+path+`"`, "")
		text, _ := json.Marshal(template) // it is part of a stored job
		s.options += string(text)
		secrets[setting] = s
	}
	return secrets
}

// classify returns the setting that a template stands for and the path of its variable, or "" for a user's template.
func classify(t *state.Task, template state.Template) (setting, path string) {
	if m := fileText.FindStringSubmatch(template.EmbeddedTmpl); m != nil {
		return "secret file " + strings.TrimPrefix(template.DestPath, "secrets/"), m[1]
	}

	file, text := blockFile.FindStringSubmatch(template.DestPath), blockText.FindStringSubmatch(template.EmbeddedTmpl)
	if file == nil || text == nil {
		return "", ""
	}

	label := file[1] + file[2]
	isEnv := func(other state.Template) bool { return other.DestPath == "secrets/."+label+".env" }
	switch {
	case !slices.ContainsFunc(t.Templates, isEnv):
		return "", ""
	case label == envFileLabel:
		return "env file", text[1]
	case label == "env" && strings.Contains(text[1], "/env-file/"): // those of a Compose project with x-drover
		return "passwords", text[1]
	}
	return "secret block " + label, text[1]
}

func (s *scope) secretChanges(items Items) (changes []deploy.Change) {
	settings := slices.AppendSeq(slices.Collect(maps.Keys(s.secrets[0])), maps.Keys(s.secrets[1]))
	slices.Sort(settings)

	for _, setting := range slices.Compact(settings) {
		old, updated := cmp.Or(s.secrets[0][setting], &secret{}), cmp.Or(s.secrets[1][setting], &secret{})
		if old.path != updated.path {
			changes = append(changes, s.variableChange(setting, old.path, updated.path, items))
		}

		names := s.listChanges(deploy.KindSecret, "secret", old.names, updated.names)
		changes = append(changes, names...)
		if old.path != "" && updated.path != "" && old.options != updated.options && names == nil {
			c := s.change(deploy.KindSecret, setting, "", "")
			c.Note = "its options changed"
			changes = append(changes, c)
		}
	}
	return changes
}

// variableChange describes that a secret reads another variable. The path of an env file means nothing to the user.
func (s *scope) variableChange(setting, old, updated string, items Items) deploy.Change {
	c := s.change(deploy.KindSecret, setting, old, updated)
	isChosen := func(path string) bool { return path != "" && !strings.Contains(path, "/env-file/") }
	if isChosen(old) || isChosen(updated) {
		return c
	}

	c.Old, c.New = ifSet(old, present), ifSet(updated, present)
	if old != "" && updated != "" {
		c.Old, c.New, c.Note = "", "", "replaced"
	}
	if setting == "passwords" {
		c.Note = cmp.Or(items.Compare(old, updated), c.Note)
	}
	if setting == "env file" {
		byVerb := items.differences(old, updated)
		c.Kind, c.Note = deploy.KindEnvFile, cmp.Or(describeDifferences(byVerb), c.Note)
		s.namedItems = slices.Concat(byVerb["added"], byVerb["removed"])
	}
	return c
}

// Compare names the values in which two env files differ, or returns "" if that is unknown. A path may be "".
func (items Items) Compare(oldPath, newPath string) string {
	return describeDifferences(items.differences(oldPath, newPath))
}

// differences returns the names of the values that are "added", "changed" and "removed", or nil if that is unknown.
func (items Items) differences(oldPath, newPath string) map[string][]string {
	var sides [2]map[string]string
	for i, path := range []string{oldPath, newPath} {
		if items != nil && deploy.EnvFilesIn(path) != nil {
			sides[i] = items(path)
		}
		if sides[i] == nil && path != "" {
			return nil
		}
	}

	byVerb := map[string][]string{}
	for name, value := range sides[0] {
		if updated, kept := sides[1][name]; !kept {
			byVerb["removed"] = append(byVerb["removed"], name)
		} else if updated != value {
			byVerb["changed"] = append(byVerb["changed"], name)
		}
	}
	for name := range sides[1] {
		if _, existed := sides[0][name]; !existed {
			byVerb["added"] = append(byVerb["added"], name)
		}
	}
	return byVerb
}

func describeDifferences(byVerb map[string][]string) string {
	if byVerb == nil {
		return ""
	}

	var parts []string
	for _, verb := range slices.Sorted(maps.Keys(byVerb)) {
		slices.Sort(byVerb[verb])
		parts = append(parts, strings.Join(byVerb[verb], ", ")+" "+verb)
	}
	return cmp.Or(strings.Join(parts, "; "), "the same values")
}
