package nomad

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/evaluation"
	"github.com/drover-io/drover/state"
)

// Topics that Drover does not have. Their events are derived from those of jobs and allocations.
const (
	topicDeployment = "Deployment"
	topicEvaluation = "Evaluation"
)

// subscription is an event stream that includes derived topics.
type subscription struct {
	x       *exchange
	topics  []string                // as the client requested them, such as "Job:web"
	pending map[state.JobKey]string // IDs of the evaluations that were last reported as pending
}

func streamEvents(x *exchange) (any, error) {
	s := &subscription{x: x, topics: slices.Clone(x.query["topic"]), pending: map[state.JobKey]string{}}
	if len(s.topics) == 0 {
		s.topics = []string{"*"}
	}
	if !s.has(topicDeployment) && !s.has(topicEvaluation) || x.query.Get("payload") == "none" {
		x.forward(translation{line: eventsOf})
		return nil, nil
	}
	sources := slices.DeleteFunc(slices.Clone(s.topics), func(t string) bool {
		topic, _, _ := strings.Cut(t, ":")
		return topic == topicDeployment || topic == topicEvaluation
	})
	if !slices.Contains(sources, "*") && !slices.Contains(sources, "*:*") {
		sources = append(sources, state.TopicJob)
		if s.has(topicEvaluation) {
			sources = append(sources, state.TopicAllocation)
		}
	}
	x.query["topic"] = sources
	x.forward(translation{line: s.line})
	return nil, nil
}

// has reports whether the client has subscribed to any event of a topic.
func (s *subscription) has(topic string) bool {
	return slices.ContainsFunc(s.topics, func(t string) bool {
		name, _, _ := strings.Cut(t, ":")
		return name == topic || name == "*"
	})
}

// wants reports whether the client has subscribed to an event.
func (s *subscription) wants(e event) bool {
	return slices.ContainsFunc(s.topics, func(t string) bool {
		name, key, _ := strings.Cut(t, ":")
		return (name == e.Topic || name == "*") &&
			(cmp.Or(key, "*") == "*" || key == e.Key || slices.Contains(e.FilterKeys, key))
	})
}

// line adds the derived events to a line, and removes those that were only their source.
func (s *subscription) line(data []byte) (any, error) {
	var out events
	if err := json.Unmarshal(data, &out); err != nil || len(out.Events) == 0 {
		return out, err
	}
	derived, err := s.derive(out.Events)
	if err != nil {
		return nil, err
	}
	out.Events = slices.DeleteFunc(append(out.Events, derived...), func(e event) bool { return !s.wants(e) })
	if len(out.Events) == 0 && out.Gap == nil {
		return events{}, nil // a heartbeat
	}
	return out, translatePayloads(out.Events)
}

// derive returns the events of deployments and evaluations for the events of one log entry.
func (s *subscription) derive(sources []event) (out []event, err error) {
	var changed []state.JobKey
	fresh := map[state.JobKey]bool{}
	for _, e := range sources {
		if e.Topic == state.TopicAllocation && len(e.FilterKeys) > 0 {
			changed = append(changed, state.JobKey{Namespace: e.Namespace, ID: e.FilterKeys[0]})
		}
		var j state.Job
		if e.Topic != state.TopicJob || json.Unmarshal(e.Payload["Job"], &j) != nil {
			continue
		}
		key := state.JobKey{Namespace: j.Namespace, ID: j.ID}
		changed = append(changed, key)
		if j.JobModifyIndex == e.Index && !j.StartsRuns() && s.has(topicEvaluation) {
			s.pending[key], fresh[key] = evaluation.ID(j.Namespace, j.ID, lastTrigger(&j), e.Index), true
		}
		more, err := s.deploymentEvents(&j, e.Index)
		if err != nil {
			return nil, err
		}
		out = append(out, more...)
	}
	seen := map[state.JobKey]bool{}
	for _, key := range changed {
		if s.pending[key] != "" && !seen[key] {
			seen[key] = true
			more, err := s.evaluationEvents(key, fresh[key], sources[0].Index)
			if err != nil {
				return nil, err
			}
			out = append(out, more...)
		}
	}
	return out, nil
}

// deploymentEvents returns an event for each deployment of a job that changed at index. Its status is that of the
// event, but its counts are the current ones.
func (s *subscription) deploymentEvents(j *state.Job, index uint64) (out []event, err error) {
	changed := j.Rollout != nil && j.Rollout.ModifyIndex == index
	if !s.has(topicDeployment) || !changed && j.JobModifyIndex != index {
		return nil, nil
	}
	var all []api.DeploymentView
	err = s.x.lookup("job.deployments", j.ID, inNamespace(j.Namespace), &all)
	if err != nil && !errors.Is(err, api.ErrNotFound) { // the job may have been purged since
		return nil, err
	}
	id := j.DeploymentID()
	if changed && !slices.ContainsFunc(all, func(d api.DeploymentView) bool { return d.ID == id }) {
		all = append(all, api.DeploymentView{ID: id, Namespace: j.Namespace, JobID: j.ID, JobVersion: j.Version})
	}
	for _, d := range slices.Backward(all) {
		if changed && d.ID == id {
			d.Status, d.StatusDescription, d.ModifyIndex = j.Rollout.Status, j.Rollout.Description, index
		}
		if d.ModifyIndex == index {
			e := event{Topic: topicDeployment, Type: "DeploymentStatusUpdate", Key: d.ID, Namespace: d.Namespace,
				FilterKeys: []string{d.JobID}, Index: index, Payload: object{}}
			object(e.Payload).set(topicDeployment, deploymentOf(d))
			out = append(out, e)
		}
	}
	return out, nil
}

// evaluationEvents returns an event for the pending evaluation of a job if it is fresh or no longer pending.
func (s *subscription) evaluationEvents(job state.JobKey, fresh bool, index uint64) ([]event, error) {
	var v api.Evaluation
	err := s.x.lookup("evaluation.read", s.pending[job], inNamespace(job.Namespace), &v)
	if v.Status != evaluation.Pending {
		delete(s.pending, job)
	}
	switch {
	case errors.Is(err, api.ErrNotFound), v.Status == evaluation.Pending && !fresh:
		return nil, nil
	case err != nil:
		return nil, err
	}
	v.Namespace, v.JobID = job.Namespace, job.ID // of a purged job too
	e := event{Topic: topicEvaluation, Type: "EvaluationUpdated", Key: v.ID, Namespace: v.Namespace,
		FilterKeys: []string{v.JobID, v.DeploymentID}, Index: index, Payload: object{}}
	object(e.Payload).set(topicEvaluation, evalOf(v))
	return []event{e}, nil
}
