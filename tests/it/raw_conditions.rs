//! Conditions and parameters of the raw API are honoured or rejected.
