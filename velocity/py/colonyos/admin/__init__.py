"""Operations on all of the adapter's data: retention, the server id and reset."""
