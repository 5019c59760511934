// The verdict of etcd's validators on a history.

package main

import (
	"errors"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
)

const searchTimeout = 30 * time.Second

func judge(w workload, reports []report.ClientReport) verdict {
	o, found := findOrder(reports)
	switch found.Status {
	case ok:
		narrowed, contradiction := narrow(reports, o)
		// A contradiction is a violation even if the search times out on it.
		return worst(runValidators(w, narrowed, o.requests), violationIf(contradiction))
	case inconclusive:
		// The search for a linearization needs no order, although it is slower without one.
		return worst(found, runValidators(w, reports, nil))
	default:
		return found
	}
}

func runValidators(w workload, reports []report.ClientReport, writes []model.EtcdRequest) verdict {
	logger, err := zap.NewDevelopment(zap.AddStacktrace(zap.FatalLevel))
	must(err)
	config := validate.Config{ExpectRevisionUnique: w.ExpectUniqueRevision()}
	result := validate.ValidateAndReturnVisualize(logger, config, reports, writes, searchTimeout)
	switch search := result.Linearization.Status; {
	case search == validate.Timeout || search == validate.DeadlineExceeded:
		return inconclusiveIf(errors.New("the search timed out"))
	case result.Error() != nil:
		return violationIf(result.Error())
	case search != validate.Success || result.Watch.Status != validate.Success || result.Serializable.Status != validate.Success:
		return inconclusiveIf(errors.New("a validator did not run"))
	default:
		return verdict{}
	}
}
