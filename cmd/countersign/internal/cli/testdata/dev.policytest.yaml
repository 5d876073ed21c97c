# What the policy of `countersign dev` is expected to say. A pattern for your own:
#   countersign policy test --config countersign.yaml --require-coverage policytest.yaml
usergroups: {S0ONCALL: [eva]} # who is in it in Slack, which only Slack could say otherwise
cases:
  - name: reading is allowed outright
    call: {caller: demo-bot, upstream: billing, method: GET, path: /customers/42}
    expect: {rule: read-only, action: allow, verdict: approved}

  - name: a refund takes one of security
    call: {caller: demo-bot, upstream: billing, method: POST, path: /refunds, body: {invoice: 7, amount: 120}}
    expect:
      rule: refund
      expires_in: 1h
      can_approve: [bo, chen]
      cannot_approve: {ana: not_approver, eva: not_approver}
      verdict: approved
    decisions:
      - {person: chen, verdict: approve, after: 5m}

  - name: nobody refunds on their own behalf
    call: {caller: demo-bot, on_behalf_of: bo, upstream: billing, method: POST, path: /refunds}
    expect: {can_approve: [chen], cannot_approve: {bo: self_approval}, verdict: pending}
    decisions:
      - {person: bo, verdict: approve, refused: self_approval}

  - name: deleting a customer takes a peer and two of security
    call: {caller: demo-bot, upstream: billing, method: DELETE, path: /customers/42}
    expect:
      rule: delete-customer
      action: approve
      stages:
        - {name: peer, need: [{from: [billing-team], approvals: 1}]}
        - {name: security, need: [{from: [security], approvals: 2}]}
      can_approve: [dev]
      cannot_approve: {ana: self_approval}
      verdict: approved
    decisions:
      - {person: dev, verdict: approve, after: 10s}
      - {person: bo, verdict: approve, after: 1m}
      - {person: chen, verdict: approve, after: 2m}

  - name: whoever is on call stands in for a peer who does not answer
    call: {caller: demo-bot, upstream: billing, method: DELETE, path: /customers/42}
    expect: {verdict: pending}
    decisions:
      - {person: eva, verdict: approve, after: 20s, refused: not_approver}
      - {person: eva, verdict: approve, after: 40s}

  - name: one no ends it
    call: {caller: demo-bot, upstream: billing, method: DELETE, path: /customers/42}
    expect: {verdict: denied}
    decisions:
      - {person: dev, verdict: approve, after: 10s}
      - {person: bo, verdict: deny, comment: the customer has open invoices, after: 1m}

  - name: a transfer takes the fingerprint typed
    call: {caller: demo-bot, upstream: billing, method: POST, path: /transfers}
    expect: {rule: transfer, confirm: code, can_approve: [bo, chen, dev]}

  - name: a payout takes the signature of a passkey
    call: {caller: demo-bot, upstream: billing, method: POST, path: /payouts}
    expect: {rule: payout, can_approve: [bo, dev]}

  - name: a credit within the budget is allowed
    call: {caller: demo-bot, upstream: billing, method: POST, path: /credits, body: {amount: 4000}}
    expect: {rule: small-credit, action: allow}

  - name: a credit beyond the budget needs approval
    budget_used: {small-credit: 8000}
    call: {caller: demo-bot, upstream: billing, method: POST, path: /credits, body: {amount: 4000}}
    expect: {rule: credit}

  - name: a coupon needs two approvers
    call: {caller: demo-bot, upstream: billing, method: POST, path: /coupons, body: {amount: 500, customer: cus_42}}
    expect: {rule: coupon, can_approve: [bo, chen, dev]}

  - name: a rebate needs one of security
    call: {caller: demo-bot, upstream: billing, method: POST, path: /rebates, body: {amount: 500, customer: cus_42}}
    expect: {rule: rebate}

  - name: an export needs one of security
    form: export
    expect: {rule: export}

  - name: a contact is read before it is changed
    call: {caller: demo-bot, upstream: billing, method: PATCH, path: /contacts/7, body: {name: Acme Ltd}}
    preview: {name: Acme}
    expect: {rule: update-contact, preview: /contacts/7, summary: Update Acme}

  - name: a slash at the end is no way round
    call: {caller: demo-bot, upstream: billing, method: DELETE, path: /customers/42/}
    expect: {rule: "", action: deny}

  - name: accounts are never closed over the API
    call: {caller: demo-bot, upstream: billing, method: DELETE, path: /accounts/7}
    expect: {rule: close-account, action: deny, reason: finance team}

  - name: a test's call is denied
    call: {caller: demo-bot, upstream: billing, method: POST, path: /test/denied}
    expect: {rule: test-denied, action: deny}

  - name: a test's call waits until it expires
    call: {caller: demo-bot, upstream: billing, method: POST, path: /test/expired}
    expect: {rule: test-expired}

  - name: a test's call is sent
    call: {caller: demo-bot, upstream: billing, method: POST, path: /test/failed}
    expect: {rule: test-sent, action: allow}

  - name: a value denies a call
    call: {caller: demo-bot, upstream: billing, method: POST, path: /refunds, body: {charge: ch_test_denied, amount: 1}}
    expect: {rule: test-value-denied, action: deny}

  - name: an ID in the path lets a call expire
    call: {caller: demo-bot, upstream: billing, method: DELETE, path: /customers/cus_test_expired}
    expect: {rule: test-value-expired}

  - name: a value sends a call to any path
    call: {caller: demo-bot, upstream: billing, method: POST, path: /orders, body: {lines: [1], note: test_failed}}
    expect: {rule: test-value-sent, action: allow}

  - name: a body that is not JSON chooses no ending
    call: {caller: demo-bot, upstream: billing, method: POST, path: /refunds, headers: {content-type: text/plain}, body: test_denied}
    expect: {rule: refund}

  - name: what no rule knows is denied
    call: {caller: demo-bot, upstream: billing, method: PUT, path: /customers/42}
    expect: {rule: "", action: deny, reason: no rule matches}
