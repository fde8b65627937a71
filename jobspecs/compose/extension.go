package compose

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/internal/cron"
	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// extensionKey holds what Compose lacks. Docker ignores it.
const extensionKey = "x-drover"

const maxBeforeTimeout = 7 * 24 * time.Hour // that of before_deploy

// extension is the x-drover key of a service. Zero values are unset.
type extension struct {
	hosts     []string
	redirect  []string // host names that redirect to the first of hosts
	port      int
	tls       string
	checkPath string

	before        string // a script for sh -c, which may contain the placeholders of secrets
	beforeTimeout time.Duration

	schedule string // as in state.Periodic.Spec
	timeZone string

	update updateKeys

	allowJobs jobNames

	invalid bool // a key is refused, so further checks would only report its consequences
}

// updateKeys are the keys of a service that become attributes of its group's update block.
type updateKeys struct {
	revertData  bool
	newerImages imagePolicy
	imageAge    imageAge
}

// decoder is a field that checks and stores its own value. The error says what to write instead.
type decoder interface{ decode(value any) error }

type imagePolicy string

func (p *imagePolicy) decode(value any) error {
	switch value {
	case state.NewerImagesAuto, state.NewerImagesNotify, state.NewerImagesIgnore:
		*p = imagePolicy(value.(string))
		return nil
	}
	return errors.New("write auto, notify or ignore")
}

type imageAge time.Duration

func (a *imageAge) decode(value any) error {
	d, err := time.ParseDuration(fmt.Sprint(value))
	if err != nil || d < 0 {
		return errors.New("write a duration in hours or minutes, such as 72h")
	}
	*a = imageAge(d)
	return nil
}

// extensionNeeds maps keys to those that they depend on.
var extensionNeeds = map[string]string{
	"redirect": "hosts", "tls": "hosts", "before_timeout": "before", "time_zone": "schedule",
	"image_age": "newer_images",
}

// fields returns pointers to the fields of x, by key.
func (x *extension) fields() map[string]any {
	return map[string]any{
		"hosts": &x.hosts, "redirect": &x.redirect, "port": &x.port, "tls": &x.tls, "check_path": &x.checkPath,
		"before": &x.before, "before_timeout": &x.beforeTimeout, "schedule": &x.schedule, "time_zone": &x.timeZone,
		"revert_data": &x.update.revertData, "newer_images": &x.update.newerImages, "image_age": &x.update.imageAge,
		"allow_jobs": &x.allowJobs,
	}
}

// extensionOf reads the x-drover key of a service, and refuses what is invalid.
func (c *converter) extensionOf(name string) (x extension) {
	at := name + "." + extensionKey
	written := c.project.Services[name].Extensions[extensionKey]
	x.invalid = !c.decodeExtension(at, written, x.fields(), "hosts: [shop.example.com]")

	if !x.invalid {
		c.checkTimes(at, x)
		c.checkNeeds(at, &x)
	}
	return x
}

// decodeExtension stores the keys of an x-drover mapping in fields. It refuses the invalid ones, and reports whether
// there were none.
func (c *converter) decodeExtension(at string, written any, fields map[string]any, example string) (valid bool) {
	keys, isMap := written.(map[string]any)
	if !isMap && written != nil {
		c.refuse(at, "is not a mapping", "write keys below it, such as "+example)
		return false
	}

	valid = true
	for _, key := range sorted(keys) {
		if fields[key] == nil {
			c.refuse(at+"."+key, "unknown key", suggestKey(key, sorted(fields)))
			valid = false
		} else if err := decodeField(keys[key], fields[key]); err != nil {
			c.refuse(at+"."+key, "invalid value", err.Error())
			valid = false
		}
	}
	return valid
}

// checkNeeds refuses the keys that have no effect without another.
func (c *converter) checkNeeds(at string, x *extension) {
	fields := x.fields()
	isSet := func(key string) bool { return !reflect.ValueOf(fields[key]).Elem().IsZero() }

	for _, key := range sorted(extensionNeeds) {
		if needed := extensionNeeds[key]; isSet(key) && !isSet(needed) {
			c.refuse(at+"."+key, "has no effect without "+needed, "add that key, or remove this one")
			x.invalid = true
		}
	}
}

// checkExtensions refuses x-drover anywhere but directly in a service, a volume or a secret, and reports what may be a
// misspelling of it.
func (c *converter) checkExtensions(at string, all types.Extensions, section string) {
	isAllowed := section == "services" || section == "volumes" || section == "secrets"
	for _, key := range sorted(all) {
		at := strings.TrimPrefix(keyPath(at, key), "services.")
		switch {
		case key == extensionKey && !isAllowed:
			c.refuse(at, "unknown key", "put it directly below a service, a volume or a secret, or give an anchor "+
				"another name")
		case key != extensionKey && isAllowed && wording.Nearest(key, []string{extensionKey}) != "":
			c.note(at, "is ignored; did you mean "+extensionKey+"?")
		}
	}
}

func suggestKey(key string, known []string) string {
	if near := wording.Nearest(key, known); near != "" {
		return fmt.Sprintf("did you mean %q?", near)
	}
	return "the keys are " + strings.Join(known, ", ")
}

// errEmpty keeps an unset variable from removing a route, a migration or a schedule.
var errEmpty = errors.New("it is empty, so set its variable or remove it")

// decodeField stores a value in a field of x-drover. Null leaves it unset. The error says what to write instead.
func decodeField(value, field any) (err error) {
	switch value {
	case nil:
		return nil
	case "":
		return errEmpty
	}

	text, isText := value.(string)
	switch field := field.(type) {
	case decoder:
		return field.decode(value)
	case *bool:
		if *field, err = values.Bool(value); err != nil {
			return errors.New("write true or false")
		}
	case *[]string:
		*field, err = decodeNames(value)
	case *int:
		if *field, err = strconv.Atoi(fmt.Sprint(value)); err != nil || !isPort(*field) {
			return errors.New("write a number from 1 to 65535")
		}
	case *time.Duration:
		if *field, err = time.ParseDuration(text); err != nil || *field < time.Second || *field > maxBeforeTimeout {
			return errors.New("write a duration from 1s to 168h, such as 30m")
		}
	case *string:
		if !isText {
			return errors.New("write one string, in quotes")
		}
		*field = text
	}
	return err
}

// decodeNames returns the host names of a list, without repetitions.
func decodeNames(value any) (names []string, err error) {
	invalid := errors.New("write a list of host names, such as [shop.example.com]")
	list, isList := value.([]any)
	if !isList {
		return nil, invalid
	}

	for _, element := range list {
		name, isText := element.(string)
		if !isText {
			return nil, invalid
		}
		if name == "" {
			return nil, errEmpty
		}
		if name = strings.ToLower(name); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, nil
}

func (c *converter) checkTimes(at string, x extension) {
	if _, err := cron.Zone(x.timeZone); err != nil {
		c.refuse(at+".time_zone", "unknown time zone", "write a name such as Europe/Berlin")
	}
	if _, err := (&state.Periodic{Spec: x.schedule}).Schedule(); err != nil && x.schedule != "" {
		c.refuse(at+".schedule", err.Error(), `"0 3 * * *" is every day at 03:00`)
	}
}
