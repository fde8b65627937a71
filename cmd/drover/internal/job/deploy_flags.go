package job

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/cmd/drover/internal/builder"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// deployOptions holds the flags of `deploy`.
type deployOptions struct {
	deploy.JobGenerateRequest
	env     []string
	print   bool
	pin     PinOptions
	monitor MonitorOptions
	stored  state.Release // of the existing job

	image     string // --image
	buildArgs []string
	build     *builder.Build // nil unless a directory is deployed
	named     bool           // --name was given

	imageAfterDash bool
	removeCommand  bool
	removes        bool // a flag asks for a removal

	envFiles      []string
	envValues     map[string]string
	removeEnvFile bool
}

func (o *deployOptions) addFlags(cmd *cobra.Command) {
	f, s := cmd.Flags(), &o.Settings
	f.StringVar(&o.Name, "name", "", "`name` of the job and its service; by default, that of the image or directory")
	f.StringVar(&s.Task, "task", "", "the task to change in a job that has several, as `[group/]task`")
	s.Count = f.Int("count", 0, "`number` of containers (1 in a new job)")
	f.Func("cpu", "CPU to reserve, in `MHz` (100 in a new job)", positive(&s.CPU, values.Frequency().Parse))
	f.Func("memory", "memory limit, in `MiB` or with a unit (256 in a new job)",
		positive(&s.MemoryMB, values.Memory().Parse))

	f.StringVar(&o.image, "image", "", "`name` of the image to build; if it has a registry, push instead of importing")
	f.StringArrayVar(&o.buildArgs, "build-arg", nil,
		"pass `NAME=value` to the build; NAME alone takes its value from the environment (repeatable)")
	f.Func("platform", "run on and build for one `platform`, such as linux/arm64, or all", o.setPlatform)
	f.BoolVar(&o.removeCommand, "remove-command", false, "run the image's own CMD again")
	s.Before = f.String("before", "", "shell `command` to run once before each deployment; \"\" removes it")
	f.Func("before-timeout", "`duration` after which --before fails (10m at first)", duration(&s.BeforeTimeout))
	f.Func("kill-timeout", "`duration` for which a container may finish its work after SIGTERM (30s in a new job)",
		duration(&s.KillTimeout))

	f.StringArrayVar(&o.envFiles, "env-file", nil,
		"pass the values of a .env `file` as secrets; - is standard input (repeatable)")
	f.BoolVar(&o.removeEnvFile, "remove-env-file", false, "stop passing the values of --env-file")
	cmd.MarkFlagsMutuallyExclusive("env-file", "remove-env-file")
	f.StringArrayVarP(&o.env, "env", "e", nil, "set an environment variable as `NAME=value` (repeatable)")
	f.StringSliceVar(&s.RemoveEnv, "remove-env", nil, "remove the environment variable `NAME` (repeatable)")
	f.StringArrayVar(&s.Secrets, "secret", nil,
		"pass the item `NAME` of the variable nomad/jobs/<job> in the environment (repeatable)")
	f.StringSliceVar(&s.RemoveSecrets, "remove-secret", nil, "stop passing the secret `NAME` (repeatable)")

	f.Func("port", "`port` on which the container listens", positive(&s.Port, values.Int))
	s.CheckPath = f.String("check-path", "", "check health with an HTTP request for `path`; \"\" only connects")
	s.Publish = f.Bool("publish", false, "also open a dynamic port on the node (with --host, to the cluster only)")
	f.StringSliceVar(&s.Hosts, "host", nil, "add a host `name` at which the ingress serves the port (repeatable)")
	f.StringSliceVar(&s.RemoveHosts, "remove-host", nil, "remove a host `name` (repeatable)")
	f.StringSliceVar(&s.Redirects, "redirect", nil, "redirect a host `name` to the first --host (repeatable)")
	f.StringSliceVar(&s.RemoveRedirects, "remove-redirect", nil, "stop redirecting a host `name` (repeatable)")
	f.StringSliceVar(&s.Middlewares, "middleware", nil,
		"pass requests through the stored middleware `name` (repeatable)")
	f.StringSliceVar(&s.RemoveMiddlewares, "remove-middleware", nil, "stop using the middleware `name` (repeatable)")
	f.StringVar(&s.TLS, "tls", "", "`mode` of HTTPS: auto (the default for public names), manual or off")
	cli.CompleteFlag(cmd, "tls", []string{state.TLSAuto, deploy.TLSManual, state.TLSOff})

	f.Func("volume", "keep the files at `[name:]path` in a volume", func(text string) error {
		if s.Volume != "" || text == "" {
			return errors.New("expected one volume at a time, such as /data")
		}
		s.Volume = text
		return nil
	})
	f.Func("volume-size", "limit for the volume, in `MiB` or with a unit (a new volume grows as it fills)",
		positive(&s.VolumeMB, values.Memory().Parse))
	s.VolumeReplicas = f.Int("volume-replicas", 0, "`number` of copies of the volume on other nodes")

	f.StringSliceVar(&s.Snapshots, "snapshot", nil,
		"take a snapshot of another job's `volume` before each update (repeatable)")
	f.StringSliceVar(&s.RemoveSnapshots, "remove-snapshot", nil,
		"stop taking snapshots of another job's `volume` (repeatable)")
	s.RevertData = f.Bool("revert-data", true,
		"restore the job's volumes if a new version crashes before it has answered")
	f.Func("auto-update", "deploy a newer image once its tag has not moved for a `duration`, such as 72h",
		o.setAutoUpdate)
	f.BoolVar(&s.RemoveAutoUpdate, "remove-auto-update", false, "stop deploying newer images automatically")

	f.BoolVar(&o.print, "print", false, "print the job file instead of running it")
	o.pin.AddFlags(cmd)
	o.monitor.FailFast = true
	o.monitor.AddFlags(cmd)
}

// positive returns the parser of a flag that takes one positive amount.
func positive(amount *int, parse func(any) (int64, error)) func(string) error {
	return func(text string) error {
		n, err := parse(text)
		switch {
		case err != nil:
			return err
		case n <= 0:
			return errors.New("must be greater than 0")
		}

		*amount = int(n)
		return nil
	}
}

// duration returns the parser of a flag that takes a positive duration.
func duration(d *time.Duration) func(string) error {
	return func(text string) (err error) {
		if *d, err = values.Duration(text); err == nil && *d <= 0 {
			return errors.New("must be greater than 0")
		}
		return err
	}
}

var (
	portMapping  = regexp.MustCompile(`^\d+(:\d+)?$`)
	platformName = regexp.MustCompile(`^(?:all|(?:linux/)?(amd64|arm64|arm|386|riscv64|ppc64le|s390x)(?:/v\d)?)$`)
	notInName    = regexp.MustCompile(`[^a-z0-9]+`)
)

func (o *deployOptions) setPlatform(text string) error {
	m := platformName.FindStringSubmatch(text)
	if m == nil {
		return errors.New("expected one platform, such as linux/amd64 or linux/arm64, or all")
	}
	o.Settings.Arch = &m[1]
	return nil
}

func (o *deployOptions) setAutoUpdate(text string) error {
	age, err := values.Duration(text)
	if err == nil && age < 0 {
		return errors.New("must not be negative")
	}
	o.Settings.AutoUpdate = &age
	return err
}

// splitCommand separates the command after "--", if there is one, from the other arguments. A sole argument is always
// the image, because scripts use "--" to end the flags.
func splitCommand(f *pflag.FlagSet, args []string) (others []string, command *[]string) {
	dash := f.ArgsLenAtDash()
	if dash < 0 || dash == len(args) || len(args) == 1 {
		return args, nil
	}
	return args[:dash], new(args[dash:])
}

// setArguments interprets the image or directory, and the command.
func (o *deployOptions) setArguments(f *pflag.FlagSet, args []string) error {
	args, o.Settings.Command = splitCommand(f, args)
	if o.removeCommand {
		if o.Settings.Command != nil {
			return errors.New("give either a command or --remove-command")
		}
		o.Settings.Command = &[]string{}
	}
	if len(args) == 0 {
		return nil
	}

	o.imageAfterDash = f.ArgsLenAtDash() == 0
	name, err := o.setSource(args[0])
	if err != nil && o.imageAfterDash {
		return fmt.Errorf("%w\n  If it is a command, give the image before --", err)
	}
	if o.named = f.Changed("name"); !o.named {
		o.Name = name
	}
	return err
}

// complete derives the settings that are not stored directly by their flags.
func (o *deployOptions) complete(f *pflag.FlagSet, args []string) error {
	s := &o.Settings
	s.Count, s.VolumeReplicas = ifGiven(f, "count", s.Count), ifGiven(f, "volume-replicas", s.VolumeReplicas)
	s.CheckPath, s.Publish = ifGiven(f, "check-path", s.CheckPath), ifGiven(f, "publish", s.Publish)
	s.FailFast = ifGiven(f, "fail-fast", &o.monitor.FailFast)
	s.Before, s.RevertData = ifGiven(f, "before", s.Before), ifGiven(f, "revert-data", s.RevertData)
	f.Visit(func(given *pflag.Flag) { o.removes = o.removes || strings.HasPrefix(given.Name, "remove-") })
	o.removes = o.removes || (s.Publish != nil && !*s.Publish) || (s.Before != nil && *s.Before == "")
	if o.removeEnvFile {
		s.EnvFile = new("")
	}
	if group, task, found := strings.Cut(s.Task, "/"); found {
		s.Group, s.Task = group, task
	}
	for _, hosts := range [][]string{s.Hosts, s.RemoveHosts, s.Redirects, s.RemoveRedirects} {
		for i := range hosts {
			hosts[i] = strings.ToLower(hosts[i])
		}
	}

	s.Env = map[string]string{}
	for _, pair := range o.env {
		name, value, found := strings.Cut(pair, "=")
		if !found {
			return fmt.Errorf("--env %s has no value: expected NAME=value", pair)
		}
		s.Env[name] = value
	}
	if !slices.Contains([]string{api.PinAuto, api.PinKeep, api.PinRequired, api.PinOff}, o.pin.mode) {
		return fmt.Errorf("invalid --pin %q: expected auto, keep, required or off", o.pin.mode)
	}

	if err := o.setArguments(f, args); err != nil {
		return err
	}
	if f.Changed("image") && (o.build == nil || o.image == "") {
		return errors.New("--image names the image that is built from a directory, as in `drover deploy . --image " +
			"shop:7`\n  To run an existing image, give it as the argument")
	}
	if o.Name == "" {
		return errors.New("the job has no name: give an image, or --name\n  See `drover deploy --help`")
	}
	return o.setBuildArgs()
}

func ifGiven[T any](f *pflag.FlagSet, name string, value *T) *T {
	if !f.Changed(name) {
		return nil
	}
	return value
}

// nameFromImage returns "shop" for "registry.example.com/team/shop:4".
func nameFromImage(image string) string {
	name, _, _ := strings.Cut(image, "@")
	name, _, _ = strings.Cut(path.Base(name), ":")
	return strings.Trim(notInName.ReplaceAllString(strings.ToLower(name), "-"), "-")
}
