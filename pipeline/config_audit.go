package pipeline

import (
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline/internal/verdicts"
)

// AuditConfig configures the background audit. The zero value turns it off.
type AuditConfig struct {
	Every    string `yaml:"every" default:"auto" pattern:"^(auto|never|([0-9]+[smhd])+)$" form:"auto, never or a duration such as 15m" doc:"Time between audits, from 1s to 30d. auto is hourly, but daily while no records arrive, and less often if audits are slow."`
	Repair   bool   `yaml:"repair" default:"false" doc:"Rewrite missing and altered rows from raw, including those that you have deleted on purpose. It stops if the same damage returns."`
	EndToEnd bool   `yaml:"end_to_end" default:"false" doc:"Also read the source again, as twgd audit --end-to-end does. A stream without raw is audited only with this option."`

	MaxAge config.Duration `yaml:"max_age" default:"0s" example:"#30d" doc:"Compare only the records that raw stored within this time, so that older files can move to a colder storage class. 0s compares all."`

	TimeShare float64 `yaml:"time_share" since:"0.6.0" default:"0" min:"0" max:"0.8" example:"#0.2" doc:"Fraction of the time between audits that each may take, on one core. 0 divides 0.05 among the streams of the file. An audit always gets at least 5s."`
}

// auditSchedule returns false if nodes do not audit the stream.
func (s *Config) auditSchedule() (verdicts.Schedule, bool) {
	schedule := verdicts.Schedule{Stream: s.Name, Streams: s.configured, Every: time.Hour, Auto: s.Audit.Every == "auto", TimeShare: s.Audit.TimeShare}
	if !schedule.Auto {
		every, _ := config.ParseDuration(s.Audit.Every) // 0 for never
		schedule.Every = time.Duration(every)
	}
	return schedule, schedule.Every > 0 && (!s.Sole() || s.Audit.EndToEnd)
}

func (s *Config) checkAudit(d *config.File, path string) {
	schedule, on := s.auditSchedule()
	problem := func(key, text string) { d.Problem(path+".audit."+key, config.Problem{Text: text}) }
	switch a := s.Audit; {
	case a.Every == "" || d.Noted(path+".audit.every"):
	case a.Every == "never" && (a.Repair || a.EndToEnd || a.MaxAge > 0 || a.TimeShare > 0):
		problem("every", "repair, end_to_end, max_age and time_share need audits; remove them, or set every to auto or a duration")
	case a.Every == "never":
	case schedule.Every < time.Second || schedule.Every > 30*24*time.Hour:
		problem("every", "must be between 1s and 30d; never turns audits off")
	case a.MaxAge > 0 && s.Sole():
		problem("max_age", "a stream without raw does not know when its records were stored; remove this key")
	case a.MaxAge > 0 && time.Duration(a.MaxAge) < 2*schedule.Every:
		problem("max_age", "must be at least twice the time between audits, or some records would never be compared")
	case a.Repair && s.Sole():
		problem("repair", "a stream without raw has nothing to repair from; remove this key")
	case !on && (!schedule.Auto || a.TimeShare > 0):
		problem("every", "a stream without raw can be compared only with its source; add end_to_end: true")
	}
}
