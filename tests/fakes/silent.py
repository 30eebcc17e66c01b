"""A stand-in for the events of a run that shows nothing."""


class Silent:
    """An onlooker who looks away."""

    def __getattr__(self, name: str) -> object:
        return lambda *_: None
