package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// Device is a device block in the client block. It declares devices that the node offers in addition to detected ones.
type Device struct {
	Name       string // "vendor/type/name"
	Shared     bool   // an instance may be used by several tasks concurrently
	Paths      []string
	Attributes map[string]string
	Env        map[string]string
	Instances  []DeviceInstance
}

// DeviceInstance is one instance of a device block.
type DeviceInstance struct {
	ID    string
	Paths []string
}

// labeledBlocks returns the decoder of each repeatable block, by path.
func labeledBlocks() map[string]func(*decoder, *hcl.Block) {
	return map[string]func(*decoder, *hcl.Block){
		"client.device": (*decoder).device, "client.host_volume": (*decoder).hostVolume, "plugin": (*decoder).plugin,
		"client.host_network":         (*decoder).hostNetwork,
		"drivers.containerd.registry": (*decoder).registry,
		"ingress.certificate":         (*decoder).certificate,
	}
}

// device decodes a device block. It replaces an earlier block with the same label.
func (d *decoder) device(block *hcl.Block) {
	dev := Device{Name: block.Labels[0]}
	attrs, blocks := d.content(block.Body, []string{"shared", "paths", "ids", "attributes", "env"}, "attributes", "env",
		"instance")
	ids := []string{}
	d.decodeAttr(attrs, "shared", &dev.Shared)
	d.decodeAttr(attrs, "paths", &dev.Paths)
	d.decodeAttr(attrs, "ids", &ids)
	d.decodeAttr(attrs, "attributes", &dev.Attributes)
	d.decodeAttr(attrs, "env", &dev.Env)
	for _, id := range ids {
		dev.Instances = append(dev.Instances, DeviceInstance{ID: id})
	}
	for _, b := range blocks {
		switch b.Type {
		case "attributes":
			d.decodeMap(b.Body, &dev.Attributes)
		case "env":
			d.decodeMap(b.Body, &dev.Env)
		case "instance":
			in := DeviceInstance{ID: b.Labels[0]}
			attrs, _ := d.content(b.Body, []string{"paths"})
			d.decodeAttr(attrs, "paths", &in.Paths)
			dev.Instances = append(dev.Instances, in)
		}
	}
	list := slices.DeleteFunc(slices.Clone(d.cfg.Client.Devices), func(o Device) bool { return o.Name == dev.Name })
	d.cfg.Client.Devices = append(list, dev)
	d.cfg.origin["client.device."+dev.Name] = position(block.DefRange)
}

// hostVolume decodes a host_volume block. It replaces an earlier block with the same label.
func (d *decoder) hostVolume(block *hcl.Block) {
	var v state.HostVolume
	attrs, _ := d.content(block.Body, []string{"path", "read_only"})
	d.decodeAttr(attrs, "path", &v.Path)
	d.decodeAttr(attrs, "read_only", &v.ReadOnly)
	all := maps.Clone(d.cfg.Client.HostVolumes)
	if all == nil {
		all = map[string]state.HostVolume{}
	}
	all[block.Labels[0]] = v
	d.cfg.Client.HostVolumes = all
	d.cfg.origin["client.host_volume."+block.Labels[0]] = position(block.DefRange)
}

// hostNetwork decodes a host_network block. It replaces an earlier block with the same label.
func (d *decoder) hostNetwork(block *hcl.Block) {
	var n HostNetwork
	attrs, _ := d.content(block.Body, []string{"cidr", "interface"})
	d.decodeAttr(attrs, "cidr", &n.CIDR)
	d.decodeAttr(attrs, "interface", &n.Interface)
	all := maps.Clone(d.cfg.Client.HostNetworks)
	if all == nil {
		all = map[string]HostNetwork{}
	}
	all[block.Labels[0]] = n
	d.cfg.Client.HostNetworks = all
	d.cfg.origin["client.host_network."+block.Labels[0]] = position(block.DefRange)
}

// content returns the given attributes and blocks of body, and reports any others as errors.
func (d *decoder) content(body hcl.Body, attributes []string, blocks ...string) (hcl.Attributes, hcl.Blocks) {
	s := &hcl.BodySchema{}
	for _, name := range attributes {
		s.Attributes = append(s.Attributes, hcl.AttributeSchema{Name: name})
	}
	for _, name := range blocks {
		b := hcl.BlockHeaderSchema{Type: name}
		if name == "instance" {
			b.LabelNames = []string{"id"}
		}
		s.Blocks = append(s.Blocks, b)
	}
	content, diags := body.Content(s)
	d.report(diags)
	if content == nil {
		return nil, nil
	}
	// In JSON, a name that may be an attribute or a block appears as both.
	blocksLeft := slices.DeleteFunc(content.Blocks, func(b *hcl.Block) bool {
		_, both := content.Attributes[b.Type]
		return both
	})
	return content.Attributes, blocksLeft
}

// decodeAttr decodes an attribute if it is present.
func (d *decoder) decodeAttr(attrs hcl.Attributes, name string, into any) {
	attr := attrs[name]
	if attr == nil {
		return
	}
	if v, ok := d.value(attr.Expr); ok {
		if err := assign(into, v); err != nil {
			d.errorf(attr.Expr.Range(), "%s %v", name, err)
		}
	}
}

// decodeMap decodes a map that is written as a block.
func (d *decoder) decodeMap(body hcl.Body, into *map[string]string) {
	attrs, diags := body.JustAttributes()
	d.report(diags)
	for _, name := range slices.Sorted(attributeNames(attrs)) {
		if v, ok := d.value(attrs[name].Expr); ok {
			if err := assign(into, map[string]any{name: v}); err != nil {
				d.errorf(attrs[name].Expr.Range(), "%s %v", name, err)
			}
		}
	}
}

// nodeDevice returns the device that the node offers, and the paths of its instances by ID.
func (c Device) nodeDevice() (state.NodeDevice, map[string][]string) {
	parts := append(strings.SplitN(c.Name, "/", 3), "", "", "")
	device := state.NodeDevice{Vendor: parts[0], Type: parts[1], Name: parts[2], Shared: c.Shared,
		Attributes: c.Attributes}

	paths := map[string][]string{}
	for _, in := range c.Instances {
		device.Instances = append(device.Instances, state.DeviceInstance{ID: in.ID, Healthy: true})
		paths[in.ID] = in.Paths
		if len(in.Paths) == 0 && strings.HasPrefix(in.ID, "/dev/") {
			paths[in.ID] = []string{in.ID}
		}
	}
	return device, paths
}

// devices validates the device blocks.
func (v *validator) devices() {
	var offered []state.NodeDevice
	for _, dev := range v.c.Client.Devices {
		path := "client.device." + dev.Name
		if strings.Count(dev.Name, "/") != 2 {
			v.fail(path, "the label must have the form \"vendor/type/name\"")
			continue
		}
		if len(dev.Instances) == 0 {
			v.fail(path, "has no instances; add ids = [...] or instance \"ID\" { paths = [...] }")
		}
		device, instancePaths := dev.nodeDevice()
		offered = append(offered, device)
		for _, paths := range append([][]string{dev.Paths}, slices.Collect(maps.Values(instancePaths))...) {
			for _, p := range paths {
				if !strings.HasPrefix(p, "/dev/") || strings.Contains(p, "..") {
					v.fail(path, "paths must be below /dev, not %q", p)
				}
			}
		}
		for name := range dev.Env {
			if name == "" || strings.ContainsAny(name, "=\x00") {
				v.fail(path, "%q is not a valid environment variable name", name)
			}
		}
	}
	// Apply the servers' validation too, so that the agent fails at startup instead of at registration.
	n := state.Node{ID: "n", Name: "n", Datacenter: "d", NodePool: "default",
		Resources: state.NodeResources{Devices: offered}, HostVolumes: state.HostVolumesByKey(v.c.Client.HostVolumes)}
	for name := range v.c.Client.HostVolumes {
		if strings.Contains(name, `\`) {
			v.fail("client.host_volume."+name, "the name must not contain a backslash")
		}
	}
	if err := n.Validate(); err != nil {
		v.errs = append(v.errs, fmt.Errorf("client.%w", err))
	}
	if _, err := values.ParseCPUList(v.c.Client.Reserved.Cores); err != nil {
		v.fail("client.reserved.cores", "%v", err)
	}
}
