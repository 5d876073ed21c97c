package api

import "net/http"

// VisitListCallbackEndpointsResponse writes the response.
func (res response) VisitListCallbackEndpointsResponse(w http.ResponseWriter) error {
	return res.write(w)
}

// VisitGetCallbackEndpointResponse writes the response.
func (res response) VisitGetCallbackEndpointResponse(w http.ResponseWriter) error {
	return res.write(w)
}

// VisitVerifyCallbackEndpointResponse writes the response.
func (res response) VisitVerifyCallbackEndpointResponse(w http.ResponseWriter) error {
	return res.write(w)
}

// VisitEnableCallbackEndpointResponse writes the response.
func (res response) VisitEnableCallbackEndpointResponse(w http.ResponseWriter) error {
	return res.write(w)
}

// VisitDisableCallbackEndpointResponse writes the response.
func (res response) VisitDisableCallbackEndpointResponse(w http.ResponseWriter) error {
	return res.write(w)
}

// VisitTestCallbackEndpointResponse writes the response.
func (res response) VisitTestCallbackEndpointResponse(w http.ResponseWriter) error {
	return res.write(w)
}

// VisitRecoverCallbackEndpointResponse writes the response.
func (res response) VisitRecoverCallbackEndpointResponse(w http.ResponseWriter) error {
	return res.write(w)
}

// VisitGetRecoveryResponse writes the response.
func (res response) VisitGetRecoveryResponse(w http.ResponseWriter) error { return res.write(w) }

// VisitGetCallbackEndpointStatsResponse writes the response.
func (res response) VisitGetCallbackEndpointStatsResponse(w http.ResponseWriter) error {
	return res.write(w)
}

// VisitListCallbackEndpointDeliveriesResponse writes the response.
func (res response) VisitListCallbackEndpointDeliveriesResponse(w http.ResponseWriter) error {
	return res.write(w)
}

// VisitListDeliveriesResponse writes the response.
func (res response) VisitListDeliveriesResponse(w http.ResponseWriter) error { return res.write(w) }

// VisitGetDeliveryResponse writes the response.
func (res response) VisitGetDeliveryResponse(w http.ResponseWriter) error { return res.write(w) }

// VisitRedeliverDeliveryResponse writes the response.
func (res response) VisitRedeliverDeliveryResponse(w http.ResponseWriter) error { return res.write(w) }

// VisitRedeliverDeliveriesResponse writes the response.
func (res response) VisitRedeliverDeliveriesResponse(w http.ResponseWriter) error {
	return res.write(w)
}
