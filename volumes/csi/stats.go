package csi

import (
	"cmp"
	"context"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/protobuf/encoding/protowire"
)

// Usage counts bytes or inodes. As in df, Total excludes what is reserved for root. It is 0 if unknown.
type Usage struct{ Used, Total int64 }

// Stats describes a published volume.
type Stats struct {
	Bytes, Inodes Usage
	Abnormal      string // what the plugin finds wrong with it, or ""
}

// Stats returns what the plugin's capabilities allow it to report about a published volume.
func (n Node) Stats(ctx context.Context, m Mount) (s Stats, err error) {
	var stats spec.NodeGetVolumeStatsResponse
	if n.Capabilities.Has(CapStats) {
		err = n.Transport.call(ctx, queryTimeout, spec.Node_NodeGetVolumeStats_FullMethodName,
			&spec.NodeGetVolumeStatsRequest{VolumeId: m.ID, VolumePath: m.TargetPath, StagingTargetPath: m.StagingPath},
			&stats, m.sensitive()...)
	}
	for _, u := range stats.Usage {
		usage := Usage{Used: max(0, u.Used), Total: max(0, u.Total)}
		switch { // Used and Available are optional
		case u.Available > 0 && u.Used > 0:
			usage.Total = max(0, u.Used+u.Available)
		case u.Available > 0:
			usage.Used = max(0, usage.Total-u.Available)
		}
		switch u.Unit {
		case spec.VolumeUsage_BYTES:
			s.Bytes = usage
		case spec.VolumeUsage_INODES:
			s.Inodes = usage
		}
	}

	var health spec.NodeGetVolumeHealthResponse
	if err == nil && n.Capabilities.Has(CapHealth) {
		err = n.Transport.call(ctx, queryTimeout, spec.Node_NodeGetVolumeHealth_FullMethodName,
			&spec.NodeGetVolumeHealthRequest{VolumeId: m.ID, VolumePublishPath: m.TargetPath,
				StagingTargetPath: m.StagingPath}, &health, m.sensitive()...)
	}
	s.Abnormal = legacyCondition(stats.ProtoReflect().GetUnknown())
	for _, e := range health.VolumeHealth.GetHealthStatuses() {
		s.Abnormal = cmp.Or(s.Abnormal, e.Message, e.Reason)
	}
	s.Abnormal = sanitize(s.Abnormal, m.sensitive())
	return s, err
}

// legacyCondition returns the message of an abnormal VolumeCondition. The specification has removed that field from the
// response of NodeGetVolumeStats, but plugins for earlier versions send it.
func legacyCondition(unknown []byte) string {
	const conditionField, abnormalField, messageField = 2, 1, 2
	condition, _ := protowire.ConsumeBytes(rawField(unknown, conditionField))
	if abnormal, _ := protowire.ConsumeVarint(rawField(condition, abnormalField)); abnormal == 0 {
		return ""
	}
	message, _ := protowire.ConsumeString(rawField(condition, messageField))
	return cmp.Or(message, "abnormal")
}

// rawField returns the encoded value of a field of a message, or nil.
func rawField(message []byte, field protowire.Number) []byte {
	for {
		number, _, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil
		}
		if number == field {
			return message[protowire.SizeTag(number):size]
		}
		message = message[size:]
	}
}
