-- Do nothing. The connection check runs this to see that the user may run scripts.
-- reply: 0
return 0
