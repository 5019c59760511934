-- wrk script. Arguments: method, path prefix, number of keys, body.
local requests, sent = {}, 0

function init(args)
  local headers = { ["Content-Type"] = "application/x-www-form-urlencoded" }
  for key = 0, tonumber(args[3]) - 1 do
    requests[key + 1] = wrk.format(args[1], args[2] .. key, headers, args[4])
  end
end

function request()
  sent = sent + 1
  return requests[sent % #requests + 1]
end

function done(summary)
  local e = summary.errors
  print(summary.requests, summary.duration, e.connect + e.read + e.write + e.status + e.timeout)
end
