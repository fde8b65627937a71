package config

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"
)

// Paths that a converted file uses.
const (
	convertedDataDir   = "/var/lib/drover"
	convertedTokenFile = "/etc/drover.d/token"
)

// Conversion is a Nomad agent's configuration, translated for a Drover agent.
type Conversion struct {
	File    []byte           // in HCL
	Dropped []ConversionNote // settings that File does not have
	Changed []ConversionNote // settings that File has in another form, and those that were added
	Gained  []ConversionNote // what the agent allows that Nomad did not
}

// ConversionNote explains what became of one setting.
type ConversionNote struct {
	At     string // file, and line if known; "" for an added setting
	Key    string
	Reason string
}

// ConvertNomad translates the files and directories of a Nomad agent, which are merged in order. Every setting is
// either in the result or named in a note.
func ConvertNomad(paths []string) (*Conversion, error) {
	files, err := configFiles(paths)
	if err != nil {
		return nil, err
	}
	var r nomadReader
	for _, name := range files {
		data, err := readConfigFile(name)
		if err == nil {
			err = r.read(name, data)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(r.settings) == 0 {
		return nil, fmt.Errorf("no settings found in %s; a directory must contain .hcl or .json files",
			strings.Join(paths, ", "))
	}
	c := &converter{byKey: map[string]*entry{}, deferred: map[string]nomadSetting{},
		pluginFiles: map[string]string{}}
	for _, s := range r.settings {
		c.translate(s)
	}
	c.dropInvalid()
	if err := c.complete(); err != nil {
		return nil, fmt.Errorf("the settings contradict each other: %w", err)
	}
	c.File = render(c.entries...)
	return &c.Conversion, nil
}

// converter collects the entries of a converted file.
type converter struct {
	Conversion
	entries []*entry
	byKey   map[string]*entry
	secured bool // Nomad enforces ACLs or TLS

	deferred    map[string]nomadSetting // see keepRestrictions
	pluginFiles map[string]string       // the last file that configures each plugin
}

// entry is an attribute of the converted file, or a labeled block.
type entry struct {
	key    string    // dotted path of the attribute or block
	label  string    // "" for an attribute
	value  cty.Value // for a block, an object of its attributes
	source nomadSetting
}

func (c *converter) drop(s nomadSetting, reason string) {
	c.Dropped = append(c.Dropped, ConversionNote{s.at, s.key(), reason})
}

func (c *converter) change(s nomadSetting, reason string) {
	c.Changed = append(c.Changed, ConversionNote{s.at, s.key(), reason})
}

// entry returns the entry with a key and label, adding it with a null value if necessary.
func (c *converter) entry(s nomadSetting, key, label string) *entry {
	e := c.byKey[key+" "+label]
	if e == nil {
		e = &entry{key: key, label: label, value: cty.NullVal(cty.DynamicPseudoType)}
		c.byKey[key+" "+label], c.entries = e, append(c.entries, e)
	}
	e.source = s
	return e
}

// set sets an attribute. As in Nomad, a later value replaces an earlier one.
func (c *converter) set(s nomadSetting, key string, v cty.Value) { c.entry(s, key, "").value = v }

// setMember sets an element of a map, or an attribute of a labeled block.
func (c *converter) setMember(s nomadSetting, key, label, name string) {
	e := c.entry(s, key, label)
	members := map[string]cty.Value{}
	if e.value.Type().IsObjectType() {
		members = e.value.AsValueMap()
	}
	members[name] = s.value
	e.value = cty.ObjectVal(members)
}

// extend adds words to a list that does not have them yet.
func (c *converter) extend(s nomadSetting, key string, words ...string) {
	if len(words) > 0 {
		e := c.entry(s, key, "")
		e.value = listOf(append(nomadSetting{value: e.value}.words(), words...))
	}
}

// listOf returns a list of the distinct words.
func listOf(words []string) cty.Value {
	var list []cty.Value
	for i, word := range words {
		if slices.Index(words, word) == i {
			list = append(list, cty.StringVal(word))
		}
	}
	return cty.TupleVal(list)
}

// dropInvalid drops the entries that an agent would reject.
func (c *converter) dropInvalid() {
	c.entries = slices.DeleteFunc(c.entries, func(e *entry) bool {
		base := Default()
		base.Name, base.DataDir, base.Secure = "name", convertedDataDir, true
		base.Server.Enabled, base.Client.Enabled = true, true
		cfg, err := decodeEntries(base, e)
		// Roles and ports are valid or not only in combination, which complete checks.
		if err == nil && !strings.HasPrefix(e.key, "ports.") && !strings.HasSuffix(e.key, "_dynamic_port") {
			err = cfg.validate(false)
		}
		if err == nil {
			return false
		}
		if e.label != "" {
			e.source.path = append(strings.Split(e.key, "."), e.label)
		}
		c.drop(e.source, "Drover rejects the value: "+problemOf(err))
		delete(c.byKey, e.key+" "+e.label)
		return true
	})
}

// generatedName is the file name under which entries are checked.
const generatedName = "<converted>"

var generatedPosition = regexp.MustCompile(` \(` + generatedName + `:\d+:\d+\)|` + generatedName + `:\d+:\d+: `)

// problemOf returns the first problem in err, without positions in the generated file.
func problemOf(err error) string {
	text := strings.TrimPrefix(strings.TrimPrefix(err.Error(), "read configuration:\n"), "configuration: ")
	text, _, _ = strings.Cut(text, "\n")
	return generatedPosition.ReplaceAllString(text, "")
}

// decodeEntries applies entries to a configuration in the way that Load would.
func decodeEntries(cfg Config, entries ...*entry) (Config, error) {
	d := decoder{cfg: &cfg}
	d.file(generatedName, render(entries...))
	return cfg, d.err()
}

// complete adds the settings that a Drover agent requires, and checks the result as a whole.
func (c *converter) complete() error {
	cfg, err := decodeEntries(Default(), c.entries...)
	if err != nil {
		return errors.New(problemOf(err))
	}
	if e := c.byKey["server.bootstrap_expect "]; e != nil && !cfg.Server.Enabled {
		c.drop(e.source, "the server is not enabled")
		c.entries, cfg.Server.BootstrapExpect = slices.DeleteFunc(c.entries, func(x *entry) bool { return x == e }), 0
	} else if cfg.Server.BootstrapExpect > 1 {
		c.change(e.source, "kept for `drover agent`; remove it if you create the cluster with `drover up`")
	}
	if !cfg.Server.Enabled && !cfg.Client.Enabled {
		cfg.Client.Enabled = true
		c.add("client.enabled", cty.True, "added, because the files enable neither the server nor the client")
	}
	if cfg.DataDir == "" {
		cfg.DataDir = convertedDataDir
		c.add("data_dir", cty.StringVal(convertedDataDir), "added, because an agent needs a data directory")
	}
	c.keepRestrictions(cfg)
	exposure := &validator{c: cfg}
	exposure.exposure()
	if (len(exposure.errs) > 0 || c.secured) && !cfg.FoundsSecurely() {
		c.add("join_token_file", cty.StringVal(convertedTokenFile), "added for `drover agent`: save a token from "+
			"`drover invite` in "+convertedTokenFile+". `drover up` and `drover join` do not read it")
	}
	cfg.Name, cfg.Secure = "name", true
	if err := cfg.validate(false); err != nil {
		return errors.New(problemOf(err))
	}
	return nil
}

// render formats entries as HCL. In each block, attributes precede nested blocks.
func render(entries ...*entry) []byte {
	file := hclwrite.NewEmptyFile()
	renderBody(file.Body(), "", entries)
	return hclwrite.Format(file.Bytes())
}

func renderBody(body *hclwrite.Body, path string, entries []*entry) {
	var blocks []string
	var labeled []*entry
	for _, e := range entries {
		rest, below := cutParent(e.key, path)
		switch name, _, nested := strings.Cut(rest, "."); {
		case !below, nested && slices.Contains(blocks, name):
		case nested:
			blocks = append(blocks, name)
		case e.label != "":
			labeled = append(labeled, e)
		default:
			body.SetAttributeValue(name, e.value)
		}
	}
	empty := len(body.Attributes()) == 0
	open := func(name string, labels ...string) *hclwrite.Body {
		if !empty {
			body.AppendNewline()
		}
		empty = false
		return body.AppendNewBlock(name, labels).Body()
	}
	for _, name := range blocks {
		renderBody(open(name), join(path, name), entries)
	}
	for _, e := range labeled {
		inner := open(e.key[strings.LastIndexByte(e.key, '.')+1:], e.label)
		for name, v := range e.value.Elements() {
			inner.SetAttributeValue(name.AsString(), v)
		}
	}
}
