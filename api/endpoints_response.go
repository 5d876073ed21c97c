package api

import "net/http"

// VisitListCallbackEndpointsResponse writes the response.
func (r response) VisitListCallbackEndpointsResponse(w http.ResponseWriter) error { return r.write(w) }

// VisitGetCallbackEndpointResponse writes the response.
func (r response) VisitGetCallbackEndpointResponse(w http.ResponseWriter) error { return r.write(w) }

// VisitVerifyCallbackEndpointResponse writes the response.
func (r response) VisitVerifyCallbackEndpointResponse(w http.ResponseWriter) error { return r.write(w) }

// VisitEnableCallbackEndpointResponse writes the response.
func (r response) VisitEnableCallbackEndpointResponse(w http.ResponseWriter) error { return r.write(w) }

// VisitDisableCallbackEndpointResponse writes the response.
func (r response) VisitDisableCallbackEndpointResponse(w http.ResponseWriter) error {
	return r.write(w)
}

// VisitTestCallbackEndpointResponse writes the response.
func (r response) VisitTestCallbackEndpointResponse(w http.ResponseWriter) error { return r.write(w) }

// VisitRecoverCallbackEndpointResponse writes the response.
func (r response) VisitRecoverCallbackEndpointResponse(w http.ResponseWriter) error {
	return r.write(w)
}

// VisitGetRecoveryResponse writes the response.
func (r response) VisitGetRecoveryResponse(w http.ResponseWriter) error { return r.write(w) }

// VisitGetCallbackEndpointStatsResponse writes the response.
func (r response) VisitGetCallbackEndpointStatsResponse(w http.ResponseWriter) error {
	return r.write(w)
}

// VisitListCallbackEndpointDeliveriesResponse writes the response.
func (r response) VisitListCallbackEndpointDeliveriesResponse(w http.ResponseWriter) error {
	return r.write(w)
}

// VisitListDeliveriesResponse writes the response.
func (r response) VisitListDeliveriesResponse(w http.ResponseWriter) error { return r.write(w) }

// VisitGetDeliveryResponse writes the response.
func (r response) VisitGetDeliveryResponse(w http.ResponseWriter) error { return r.write(w) }

// VisitRedeliverDeliveryResponse writes the response.
func (r response) VisitRedeliverDeliveryResponse(w http.ResponseWriter) error { return r.write(w) }

// VisitRedeliverDeliveriesResponse writes the response.
func (r response) VisitRedeliverDeliveriesResponse(w http.ResponseWriter) error { return r.write(w) }
