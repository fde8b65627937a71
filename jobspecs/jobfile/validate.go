package jobfile

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

var (
	jobName    = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,48}[a-z0-9])?$`)
	envName    = regexp.MustCompile(`^[\w.:-]+$`)
	secretName = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	volumeText = regexp.MustCompile(`^(\w[\w.-]*:)?/[^:]+$`)
)

// validate finds the mistakes that the parser would miss, or would report in terms of a file that the user never saw.
func validate(req *deploy.JobGenerateRequest) error {
	s := &req.Settings
	if req.Job == nil && s.Image == "" {
		return fmt.Errorf("job %q does not exist, and a new job needs an image", req.Name)
	}
	if req.Job == nil && !jobName.MatchString(req.Name) {
		return fmt.Errorf("invalid name %q: use up to 50 lowercase letters, digits and hyphens", req.Name)
	}
	if _, err := state.ParseImage(s.Image); err != nil && s.Image != "" && !strings.HasPrefix(s.Image, "file://") {
		return err
	}
	if s.Volume != "" && !volumeText.MatchString(s.Volume) {
		return fmt.Errorf("invalid volume %q: expected a path in the container, such as /data, or NAME:/data", s.Volume)
	}
	if s.Command != nil && len(*s.Command) > 0 && (*s.Command)[0] == "" {
		return errors.New("the first word of the command is empty")
	}
	if s.AutoUpdate != nil && s.RemoveAutoUpdate {
		return errors.New("give either --auto-update or --remove-auto-update")
	}
	return errs.First(validateService(s), validateEnv(req), addedOrRemoved("snapshot", s.Snapshots, s.RemoveSnapshots))
}

func validateService(s *deploy.JobSettings) error {
	if s.Port < 0 || s.Port > 65535 {
		return fmt.Errorf("invalid port %d: expected a number from 1 to 65535", s.Port)
	}
	if s.CheckPath != nil && *s.CheckPath != "" && !strings.HasPrefix(*s.CheckPath, "/") {
		return fmt.Errorf("invalid check path %q: expected a path such as /health", *s.CheckPath)
	}
	if !slices.Contains([]string{"", state.TLSAuto, state.TLSOff, deploy.TLSManual}, s.TLS) {
		return fmt.Errorf("invalid TLS mode %q: expected auto, manual or off", s.TLS)
	}

	for _, host := range slices.Concat(s.Hosts, s.Redirects) {
		emptyLabel := slices.Contains(strings.Split(strings.TrimSuffix(host, "."), "."), "")
		if emptyLabel || strings.ContainsAny(host, ":/, ") {
			return fmt.Errorf("invalid host name %q: expected only a name, such as shop.example.com", host)
		}
	}
	return errs.First(addedOrRemoved("host name", s.Hosts, s.RemoveHosts),
		addedOrRemoved("redirect", s.Redirects, s.RemoveRedirects),
		addedOrRemoved("middleware", s.Middlewares, s.RemoveMiddlewares))
}

// addedOrRemoved returns an error if a name is in both lists.
func addedOrRemoved(kind string, added, removed []string) error {
	for _, name := range added {
		if slices.Contains(removed, name) {
			return fmt.Errorf("%s %s is both added and removed", kind, name)
		}
	}
	return nil
}

func validateEnv(req *deploy.JobGenerateRequest) error {
	s := &req.Settings
	for _, name := range slices.Concat(s.Secrets, s.RemoveSecrets) {
		if !secretName.MatchString(name) { // the error omits it, because it may contain the value
			return errors.New("a secret takes only a name of letters, digits and underscores\n  Store its value with " +
				wording.InlineCommand("var set", req.Namespace, deploy.SecretPath(req.Name), "NAME=-"))
		}
	}

	for _, name := range slices.Sorted(maps.Keys(s.Env)) {
		switch {
		case !envName.MatchString(name):
			return fmt.Errorf("invalid environment variable name %q: use letters, digits, underscores and dots", name)
		case slices.Contains(s.Secrets, name):
			return fmt.Errorf("%s is given both as an environment variable and as a secret", name)
		case slices.Contains(s.RemoveEnv, name):
			return fmt.Errorf("environment variable %s is both set and removed", name)
		}
	}
	return addedOrRemoved("secret", s.Secrets, s.RemoveSecrets)
}
