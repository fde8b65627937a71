package apply

import (
	"context"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
)

// The values of a project's env files and its mounted secrets are stored like those of `drover deploy --env-file`: in
// variables that never change, so that other values make another version of the job. With x-drover, so are its
// other secrets.

// storedEnvFile matches the path of such a variable.
var storedEnvFile = regexp.MustCompile(`nomad/jobs/[^"]+/env-file/v-[a-z2-7]+`)

// passwordFile is the template through which a service gets the passwords that the Compose files insert.
const passwordFile = "secrets/.env.env"

// versionedSet is a variable of compose.Result.Versioned that the stored job lacks.
type versionedSet struct {
	placeholder string
	items       map[string]string
	services    []string
	file        string        // the name of the mounted file; "" for the values of env_file and for passwords
	passwords   bool          // it has those that the Compose files insert
	earlier     *secretChange // the comparison with the variable that it replaces, or nil
}

// changed returns the items that had another value.
func (v *versionedSet) changed() (names []string) {
	if v.earlier != nil {
		_, names, _ = v.earlier.differences()
	}
	return names
}

func readsVariable(path string) func(state.Template) bool {
	return func(t state.Template) bool { return strings.Contains(t.EmbeddedTmpl, `"`+path+`"`) }
}

func readsVersionedPasswords(t state.Template) bool {
	return t.DestPath == passwordFile && storedEnvFile.MatchString(t.EmbeddedTmpl)
}

// planVersioned gives the project's job the stored variables that have its values, and lists the others in o.versioned.
// It writes nothing.
func (o *applyOptions) planVersioned(ctx context.Context, c *api.Client, source *state.Submission) error {
	for _, placeholder := range cli.SortedKeys(o.project.Versioned) {
		v := &versionedSet{placeholder: placeholder, items: o.project.Versioned[placeholder]}
		same := ""
		for _, path := range o.findUses(v) {
			s, err := compareWith(ctx, c, o.projectJob.Namespace, path, v.items)
			if err != nil {
				return err
			}

			v.earlier = s
			if storedEnvFile.MatchString(path) && !s.needsWrite() && len(s.others) == 0 {
				same = path
				break
			}
		}

		if same != "" {
			replacePath(o.projectJob, source, placeholder, same)
		} else {
			o.versioned = append(o.versioned, v)
		}
	}
	return nil
}

// findUses sets the services and the file of v. It returns the variables that these services read in its place.
func (o *applyOptions) findUses(v *versionedSet) (paths []string) {
	stored := map[string][]state.Template{}
	for _, t := range tasksOf(o.storedProject) {
		stored[t.Name] = t.Templates
	}

	for _, t := range tasksOf(o.projectJob) {
		i := slices.IndexFunc(t.Templates, readsVariable(v.placeholder))
		if i < 0 {
			continue
		}
		dest := t.Templates[i].DestPath
		v.services = append(v.services, t.Name)

		isEnv := func(f state.Template) bool {
			return templates.IsSecretEnvFile(f.DestPath) && f.Envvars && readsVariable(v.placeholder)(f)
		}
		if k := slices.IndexFunc(t.Templates, isEnv); k >= 0 {
			dest = t.Templates[k].DestPath
			v.passwords = dest == passwordFile
		} else {
			v.file = path.Base(dest)
		}

		// A project without x-drover has its passwords there. Earlier releases added those of an env_file.
		passwords := o.passwordPath(t.Name)
		k := slices.IndexFunc(stored[t.Name], func(f state.Template) bool { return f.DestPath == dest })
		switch {
		case k >= 0 && !readsVariable(passwords)(stored[t.Name][k]):
			paths = append(paths, storedEnvFile.FindAllString(stored[t.Name][k].EmbeddedTmpl, 1)...)
		case v.file == "" && slices.ContainsFunc(stored[t.Name], readsVariable(passwords)):
			paths = append(paths, passwords)
		}
	}
	return slices.Compact(paths)
}

// passwordPath returns the path of the variable with the passwords that the Compose files insert into a service.
func (o *applyOptions) passwordPath(service string) string {
	return "compose/" + o.project.Name + "/" + service
}

// replacePath makes a job and its source read another variable.
func replacePath(j *state.Job, source *state.Submission, from, to string) {
	source.Source = strings.ReplaceAll(source.Source, from, to)
	for _, t := range tasksOf(j) {
		for i := range t.Templates {
			t.Templates[i].EmbeddedTmpl = strings.ReplaceAll(t.Templates[i].EmbeddedTmpl, from, to)
		}
	}
}

// storeVersioned stores the variables that the job lacks. The servers store equal ones once, and delete those that no
// version reads, so a failed apply has nothing to undo.
func (o *applyOptions) storeVersioned(ctx context.Context, c *api.Client, s *jobSet) error {
	j := o.projectJob
	i := slices.IndexFunc(s.Jobs, func(applied api.ApplyJob) bool { return applied.Job == j })
	for _, v := range o.versioned {
		stored, err := c.StoreEnvFile(ctx, j.ID, v.items, api.WriteOptions{Namespace: j.Namespace})
		if err != nil {
			return fmt.Errorf("no job was changed because the secrets of %s cannot be stored: %w",
				strings.Join(v.services, ", "), err)
		}
		replacePath(j, s.Jobs[i].Submission, v.placeholder, stored.Path)
	}
	return nil
}

// withoutVersioned omits the variables that storeVersioned stores.
func (o *applyOptions) withoutVersioned(list []state.Prerequisite) []state.Prerequisite {
	return slices.DeleteFunc(list, func(p state.Prerequisite) bool {
		return slices.ContainsFunc(o.versioned, func(v *versionedSet) bool { return v.placeholder == p.Path })
	})
}

// printVersioned reports the new values by their names.
func (o *applyOptions) printVersioned(w io.Writer, verb string) {
	for _, v := range o.versioned {
		subject, detail := "The env_file", ""
		if v.passwords {
			subject = "The set of passwords"
		}

		switch s := v.earlier; {
		case v.file != "":
			subject = "The file " + v.file
		case s != nil && storedEnvFile.MatchString(s.path):
			for _, name := range s.others {
				s.before[name] = unknownValue
			}
			detail = ": " + s.summary()
		}
		fmt.Fprintf(w, "%s of %s %s stored as a secret%s.\n", subject, strings.Join(v.services, ", "), verb, detail)
	}
}
