package compose

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/state"
)

// A checkout that lacks a variable or an optional env file must not be taken for a decision to drop a protection.

// protectingLabel matches the labels that attach a protection to a router.
var protectingLabel = regexp.MustCompile(`(?i)^traefik\.(http|tcp)\.routers\.[^.]+\.(middlewares|tls\.options)$`)

// withEnvironment returns a service with its complete environment, and the gaps in that. Loading resolves the
// environment only for the enabled profiles.
func (c *converter) withEnvironment(s types.ServiceConfig) (_ types.ServiceConfig, unset map[string]string) {
	if _, enabled := c.project.Services[s.Name]; enabled {
		return s, c.variables.gaps.inServices[s.Name]
	}

	unused := newVariables(false) // so that its values appear in no note
	unused.gaps.inVariables, unused.gaps.inTexts = c.variables.gaps.inVariables, c.variables.gaps.inTexts
	if env, err := unused.serviceEnvironment(s, c.project.Environment); err == nil { // it need not be able to run
		s.Environment = env
	}
	return s, unused.gaps.inServices[s.Name]
}

// gapsInTraefik returns the unset variables and the missing env files that a Traefik service's settings depend on.
func (c *converter) gapsInTraefik(s types.ServiceConfig, unset map[string]string) (lacks []string) {
	for name, cause := range unset {
		if strings.HasPrefix(name, "TRAEFIK_") {
			lacks = append(lacks, cause)
		}
	}
	for _, f := range s.EnvFiles {
		if isMissing(f) {
			lacks = append(lacks, c.envFileName(f))
		}
	}

	texts := slices.Concat(s.Entrypoint, s.Command)
	for _, r := range s.Configs {
		if content := c.project.Configs[r.Source].Content; content != "" {
			texts = append(texts, content)
		}
	}
	for text, cause := range c.variables.gaps.inTexts {
		var words types.ShellCommand // a command that was written as one string has been split
		isCommand := words.DecodeMapstructure(text) == nil && len(words) > 0 &&
			(slices.Equal(words, s.Command) || slices.Equal(words, s.Entrypoint))
		if isCommand || slices.Contains(texts, text) {
			lacks = append(lacks, cause)
		}
	}
	return lacks
}

// unsetLabel is a protecting label whose value lacks a part.
type unsetLabel struct{ key, value, cause string }

func (c *converter) unsetLabels() (all []unsetLabel) {
	for _, name := range sorted(c.project.Services) {
		tags, _ := labels(&service{ServiceConfig: c.project.Services[name]})
		for _, tag := range tags {
			key, value, _ := strings.Cut(tag, "=")
			if cause := c.variables.gapIn(key, &value, false); cause != "" && protectingLabel.MatchString(key) {
				all = append(all, unsetLabel{key, value, cause})
			}
		}
	}
	return all
}

// checkUnsetLabels returns an error if an unset variable takes a protection from a router of the stored job.
func (r *Result) checkUnsetLabels(stored *state.Job) error {
	for _, tag := range slices.Concat(tagsByService(stored)...) {
		key, value, _ := strings.Cut(tag, "=")
		for _, l := range r.unsetLabels {
			isLost := func(name string) bool { return !slices.Contains(commaList(l.value), name) }
			if l.key == key && slices.ContainsFunc(commaList(value), isLost) {
				return lacksError("a route would lose "+tag, l.cause)
			}
		}
	}
	return nil
}

func lacksError(loss string, lacks ...string) error {
	return fmt.Errorf("%s\n  Provide the variables or env files that this checkout lacks: %s\n"+
		"  To drop the protection, leave them empty", loss,
		strings.Join(slices.Compact(slices.Sorted(slices.Values(lacks))), ", "))
}
